/** What depends on the server's version, on memcached 1.6.18. */
import { describeFaults } from "../faults.cases.js";

await describeFaults("memcached-1.6.18");
