const TOKEN = /--.*|\/\*[\s\S]*?\*\/|'[^']*'|"[^"]*"|`[^`]*`|\[[^\]]*\]|\w+|\S/g;

/** The statements of a script, grouped into requests. A statement that changes tables needs its own. */
export function requestsOf(script: string): string[][] {
  const requests: string[][] = [[]];
  for (const sql of splitStatements(script)) {
    if (/^(CREATE|ALTER|DROP)\b/i.test(sql)) requests.push([sql], []);
    else requests.at(-1)!.push(sql);
  }
  return requests.filter((statements) => statements.length > 0);
}

/** Splits a script at semicolons, except in strings, names, comments and triggers, like `sqlite3_complete`. */
function splitStatements(script: string): string[] {
  const statements: string[] = [];
  let start = 0;
  let tokens: string[] = [];
  for (const { 0: token, index } of script.matchAll(TOKEN)) {
    if (token.startsWith('--') || token.startsWith('/*')) continue;
    const isInTrigger =
      /^CREATE (TEMP\w* )?TRIGGER/.test(tokens.slice(0, 3).join(' ')) && tokens.slice(-2).join(' ') !== '; END';
    if (token !== ';' || isInTrigger) {
      if (tokens.push(token.toUpperCase()) === 1) start = index;
    } else if (tokens.length > 0) {
      statements.push(script.slice(start, index));
      tokens = [];
    }
  }
  return tokens.length > 0 ? [...statements, script.slice(start)] : statements;
}
