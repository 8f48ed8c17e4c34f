/** A TypeScript language service for files that exist only in memory. They can import the client as `sharelite`. */
import { join, sep } from 'node:path';
import ts from 'typescript';

const source = (path: string): string => join(import.meta.dirname, '../../src', path);

const OPTIONS: ts.CompilerOptions = {
  strict: true,
  skipLibCheck: true,
  noEmit: true,
  types: [],
  jsx: ts.JsxEmit.ReactJSX,
  target: ts.ScriptTarget.ES2022,
  module: ts.ModuleKind.ESNext,
  moduleResolution: ts.ModuleResolutionKind.Bundler,
  paths: {
    sharelite: [source('index.ts')],
    'sharelite/forms/react': [source('forms/react.ts')],
    'sharelite/*': [source('*/index.ts')],
  },
};

export function languageService(byPath: ReadonlyMap<string, string>): ts.LanguageService {
  // TypeScript asks for paths with slashes, also on Windows.
  const files = new Map([...byPath].map(([path, text]) => [path.replaceAll(sep, '/'), text]));
  const read = (path: string): string | undefined => files.get(path) ?? ts.sys.readFile(path);
  return ts.createLanguageService({
    getCompilationSettings: () => OPTIONS,
    getScriptFileNames: () => [...files.keys()],
    getScriptVersion: () => '1',
    getScriptSnapshot: (path) =>
      ((text) => (text === undefined ? undefined : ts.ScriptSnapshot.fromString(text)))(read(path)),
    getCurrentDirectory: () => source('.'),
    getDefaultLibFileName: ts.getDefaultLibFilePath,
    fileExists: (path) => files.has(path) || ts.sys.fileExists(path),
    readFile: read,
    directoryExists: (path) =>
      [...files.keys()].some((file) => file.startsWith(`${path}/`)) || ts.sys.directoryExists(path),
    getDirectories: ts.sys.getDirectories,
  });
}

/** The errors of a file, as text. */
export function errorsIn(service: ts.LanguageService, path: string): string[] {
  const found = [...service.getSyntacticDiagnostics(path), ...service.getSemanticDiagnostics(path)];
  return found.map(
    ({ messageText, start = 0, file }) =>
      `${file?.text.slice(start, start + 40)}: ${ts.flattenDiagnosticMessageText(messageText, '\n')}`,
  );
}
