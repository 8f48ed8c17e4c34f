/** The command `npx sharelite`, for front-end developers who have no Python. */
import { parseArgs } from 'node:util';
import { readContractFile } from './contract-files.js';
import { typesOf } from './typescript.js';
import { contractFiles, writeTypes } from './write-types.js';

const HELP = `Usage: sharelite types CONTRACT... [-o OUTPUT]

  Generate TypeScript types from contracts (*.schema.json).

  CONTRACT is a file or a folder of contracts. Without -o, the types are written to standard output.

Options:
  -o, --output PATH  a file NAME.ts, or a folder that gets one file for each contract
  -h, --help         show this message

Examples:
  npx sharelite types contracts/todo.schema.json
  npx sharelite types contracts -o src/contracts

With Vite, the plugin in 'sharelite/vite' generates the types on startup and whenever a contract changes.
To validate a contract, use the server's \`sharelite contract check\`.
`;

class UsageError extends Error {}

export function main(args: string[], print: (text: string) => void): void {
  const { values, positionals } = parseOptions(args);
  const [command, ...contracts] = positionals;
  if (values.help || command === undefined) return print(HELP);
  if (command !== 'types') throw new UsageError(`there is no command '${command}'; try: sharelite types CONTRACT`);
  if (contracts.length === 0)
    throw new UsageError('missing contract file, for example: sharelite types contracts/todo.schema.json');
  const files = contracts.flatMap(contractFiles);
  if (values.output === undefined) return files.forEach((file) => print(generateTypes(file)));
  if (files.length > 1 && values.output.endsWith('.ts'))
    throw new UsageError(`${values.output} is one file, and there are ${files.length} contracts; name a folder`);
  for (const file of files) {
    const { output, changed } = writeTypes(file, values.output);
    print(`${output}: ${changed ? 'written' : 'is up to date'}\n`);
  }
}

function parseOptions(args: string[]): { values: { help?: boolean; output?: string }; positionals: string[] } {
  try {
    return parseArgs({
      args: args,
      allowPositionals: true,
      options: { output: { type: 'string', short: 'o' }, help: { type: 'boolean', short: 'h' } },
    });
  } catch (error) {
    throw new UsageError((error as Error).message);
  }
}

function generateTypes(file: string): string {
  const { name, document } = readContractFile(file);
  return typesOf(document, name);
}

/** Exits with 2 for wrong arguments and with 1 if a contract cannot be read. */
export function run(args: string[]): void {
  try {
    main(args, (text) => void process.stdout.write(text));
  } catch (error) {
    process.stderr.write(`sharelite: ${(error as Error).message}\n`);
    process.exitCode = error instanceof UsageError ? 2 : 1;
  }
}
