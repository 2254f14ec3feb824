/** Keeps the storages of one file from slowing down the next file in its process. */
import { beforeAll } from "vitest";
import { trackAsyncStorages } from "./async-storages.js";

beforeAll(trackAsyncStorages);
