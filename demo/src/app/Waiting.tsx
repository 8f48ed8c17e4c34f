/** Shown before the scene: that it is loading, or why it failed and what the user can do. */
import { Component, type FormEvent, type ReactElement, type ReactNode } from 'react';
import { useStatus } from 'sharelite/react';
import { NotAScene } from '../open';
import { signedIn, signIn } from '../signIn';
import { NoWebGL } from '../view/stage';
import { SaveUnsent } from './DeviceCopy';
import { useWords, type Words } from './words';

export function Waiting({ failure }: { failure: unknown }): ReactElement {
  const words = useWords();
  if (failure === undefined)
    return (
      <div className="opening" data-testid="opening">
        <i />
        {words.opening}
      </div>
    );
  return <Failed failure={failure} />;
}

function Failed({ failure }: { failure: unknown }): ReactElement {
  const words = useWords();
  const reason = reasonOf(failure, words);
  return (
    <div className="opening failed" role="alert" data-testid="failed">
      <p>{words.cannotOpen}</p>
      <small>{reason}</small>
      {SIGN_IN_CODES.has(codeOf(failure)) && (
        <>
          <SaveUnsent />
          <SignIn />
        </>
      )}
      <span>
        <button type="button" className="bar-button primary" onClick={() => location.reload()} data-testid="again">
          {words.again}
        </button>
        <a className="bar-button" href="../" data-testid="all-projects">
          {words.allProjects}
        </a>
      </span>
    </div>
  );
}

/** Errors that a token may solve. */
const SIGN_IN_CODES: ReadonlySet<string> = new Set(['unauthenticated', 'invalid_link', 'forbidden', 'not_found']);

function SignIn(): ReactElement {
  const words = useWords();
  const submit = (event: FormEvent<HTMLFormElement>): void => {
    event.preventDefault();
    signIn(String(new FormData(event.currentTarget).get('token')));
  };
  return (
    <form className="sign-in" onSubmit={submit} data-testid="sign-in">
      <input
        name="token"
        type="password"
        required
        autoComplete="off"
        spellCheck={false}
        placeholder={words.token}
        aria-label={words.token}
      />
      <button type="submit" className="bar-button">
        {words.useToken}
      </button>
    </form>
  );
}

/**
 * The connection has ended permanently while the scene was open, because access was revoked or the project was deleted.
 */
export function ConnectionEnded(): ReactElement | null {
  const { connection, error } = useStatus();
  return connection === 'offline' && error && SIGN_IN_CODES.has(error.code) ? <Failed failure={error} /> : null;
}

/** The reason of an error, translated if it is known. */
export function reasonOf(failure: unknown, words: Words): string {
  if (failure instanceof NoWebGL) return words.noWebGL;
  if (failure instanceof NotAScene) return words.notAScene(failure.missing.join(', '));
  const code = codeOf(failure);
  if (code === 'unauthenticated') return signedIn() ? words.tokenRejected : words.tokenNeeded;
  return words.failures[code] ?? (failure as Partial<Error> | null)?.message ?? String(failure);
}

function codeOf(failure: unknown): string {
  return String((failure as { code?: unknown } | null)?.code ?? '');
}

/** Catches errors during rendering and offers a way back instead of an empty window. */
export class ErrorBoundary extends Component<{ children: ReactNode }, { failure?: unknown }> {
  override state: { failure?: unknown } = {};

  static getDerivedStateFromError(error: unknown): { failure: unknown } {
    return { failure: error };
  }

  override render(): ReactNode {
    return this.state.failure === undefined ? this.props.children : <Waiting failure={this.state.failure} />;
  }
}
