// Keeps a network namespace alive until the test is gone, and opens sockets in it for the test.
import { createSocket } from "node:dgram";
import { createServer } from "node:net";

process.on("disconnect", () => process.exit());
process.on("message", ({ protocol, address, port }) => {
  const socket = protocol === "udp" ? createSocket("udp4") : createServer();
  socket.once("listening", () => process.send("open", socket, () => socket.close()));
  if (protocol === "udp") socket.bind(port, address);
  else socket.listen(port, address);
});
process.send("ready");
