/** A link to the read-only view. */
import { useEffect, useRef, useState, type ReactElement } from 'react';
import { usePanel } from '../app/context';
import { ICONS, IconButton } from '../app/IconButton';
import { useWords } from '../app/words';

export function Share(): ReactElement {
  const words = useWords();
  const [open, setOpen] = useState(false);
  const host = useRef<HTMLSpanElement>(null);
  useEffect(() => {
    if (!open) return undefined;
    const outside = (event: Event): void => {
      if (!host.current!.contains(event.target as Node)) setOpen(false);
    };
    const closeOnEscape = (event: KeyboardEvent): void => {
      if (event.key === 'Escape') setOpen(false);
    };
    window.addEventListener('pointerdown', outside, true);
    window.addEventListener('keydown', closeOnEscape);
    return () => {
      window.removeEventListener('pointerdown', outside, true);
      window.removeEventListener('keydown', closeOnEscape);
    };
  }, [open]);
  return (
    <span className="share" ref={host}>
      <IconButton
        label={words.shareLink}
        icon={ICONS.link}
        aria-expanded={open}
        onClick={() => setOpen(!open)}
        data-testid="share"
      />
      {open && <Link />}
    </span>
  );
}

function Link(): ReactElement {
  const { address } = usePanel();
  const words = useWords();
  const [copied, setCopied] = useState(false);
  const entry = useRef<HTMLInputElement>(null);
  const link = viewLink(address);
  useEffect(() => {
    entry.current!.select();
  }, []);
  const copy = (): void => {
    entry.current!.select();
    // The clipboard needs a secure origin. The link can always be copied by hand.
    navigator.clipboard?.writeText(link).then(
      () => setCopied(true),
      () => undefined,
    );
  };
  return (
    <div className="popover" role="dialog" aria-label={words.readOnlyLink} data-testid="share-link">
      <b>{words.readOnlyLink}</b>
      <p>{words.aboutLink}</p>
      <div>
        <input ref={entry} type="text" readOnly value={link} aria-label={words.link} data-testid="link" />
        <button type="button" className="bar-button primary" onClick={copy} data-testid="copy">
          {copied ? words.copied : words.copy}
        </button>
      </div>
    </div>
  );
}

function viewLink(project: string): string {
  const link = new URL(location.pathname, location.origin);
  link.search = `view&project=${encodeURIComponent(project)}`;
  return link.href;
}
