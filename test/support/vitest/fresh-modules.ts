/**
 * Gives each test file modules of its own where files share a process. Otherwise state, mocks and hooks of a
 * module would reach the next file, or be missing there. Packages stay loaded.
 */
import { vi } from "vitest";

vi.resetModules();
