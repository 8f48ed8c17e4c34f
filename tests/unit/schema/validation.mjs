// Reads [schema, value] pairs as JSON from stdin; writes whether the browser client accepts each value.
import { readFileSync } from 'node:fs';
import { Document } from '../../../client-js/dist/contract/contract-schema.js';
import { SchemaValidator } from '../../../client-js/dist/validate/validator.js';
import { loadPatternEngine } from '../../../client-js/dist/validate/patterns.js';

await loadPatternEngine({ pattern: '' });

/** Whether RegExp can judge the pattern. V8 finds `\B` inside a surrogate pair, unlike the standard. */
function isEcmaScript(pattern) {
  try {
    return pattern !== undefined && !new RegExp(pattern, 'u').source.includes('\\B');
  } catch {
    return false;
  }
}

const accepts = ([schema, value]) => {
  const accepted = new SchemaValidator(new Document(schema)).holds(schema, value);
  const { pattern } = schema;
  if (value?.length < 10 && isEcmaScript(pattern) && accepted !== new RegExp(pattern, 'u').test(value))
    throw new Error(`RegExp differs: ${pattern}`);
  return accepted;
};
process.stdout.write(JSON.stringify(JSON.parse(readFileSync(0, 'utf8')).map(accepts)));
