import { Command } from "commander";
import { addCommands } from "../../../src/operator/cli/program.js";

/** Every command, with the names of its options. */
export const COMMANDS: readonly { readonly name: string; readonly options: readonly string[] }[] =
  addCommands(new Command()).commands.map((command) => ({
    name: command.name(),
    options: command.options.map((option) => option.name()),
  }));
