/** What `check` says about the settings behind `durable: true`. */
import { describeDurability } from "./durability.cases.js";

await describeDurability("redis-7");
