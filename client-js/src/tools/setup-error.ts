/** Errors that the developer must fix in their project or on their machine. */
import { inspect } from 'node:util';

/** Vite prints it without a stack trace, which would only hide the message. */
export class SetupError extends Error {
  override stack = this.message;

  [inspect.custom](): string {
    return this.message;
  }
}
