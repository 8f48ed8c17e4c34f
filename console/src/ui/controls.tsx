import { useMutation, type UseInfiniteQueryResult } from '@tanstack/react-query';
import { useEffect, useEffectEvent, useState, type ComponentProps } from 'react';
import { nameIn, type ProjectInfo } from '../app/api';
import { t, userLabel, type Message } from '../app/text';
import { Icon, type IconName } from './Icon';
import { ErrorMessage, Loading, notifyError } from './messages';

/** A button that is busy while its action runs, and reports a failure. */
export function ActionButton({ action, ...button }: { action: () => Promise<unknown> } & ComponentProps<'button'>) {
  const { mutate, isPending } = useMutation({ mutationFn: action, onError: notifyError });
  return <button type="button" aria-busy={isPending} onClick={() => isPending || mutate()} {...button} />;
}

export function Switcher<T extends Message>({
  options,
  value,
  onChange,
}: {
  options: readonly T[];
  value: T;
  onChange: (value: NoInfer<T>) => void;
}) {
  return (
    <div className="switcher">
      {options.map((option) => (
        <button key={option} type="button" aria-pressed={option === value} onClick={() => onChange(option)}>
          {t(option)}
        </button>
      ))}
    </div>
  );
}

/** The end of a list that is loaded in pages. */
export function More({ query }: { query: UseInfiniteQueryResult }) {
  return (
    <>
      {query.isPending && <Loading />}
      <ErrorMessage error={query.error} />
      <MoreButton action={query.hasNextPage ? () => query.fetchNextPage() : undefined} />
    </>
  );
}

export function MoreButton({ action }: { action: (() => Promise<unknown>) | undefined }) {
  return (
    action && (
      <ActionButton className="more" action={action}>
        {t('Show more')}
      </ActionButton>
    )
  );
}

const TYPING_PAUSE_MS = 200;

/** Reports its text when the user pauses, so that not every key causes a request. */
export function SearchBox({
  label,
  value,
  onChange,
}: {
  label: string;
  value: string;
  onChange: (text: string) => void;
}) {
  const [draft, setDraft] = useState<string>();
  const report = useEffectEvent(onChange);
  useEffect(() => {
    if (draft === undefined) return undefined;
    const timer = setTimeout(() => {
      report(draft);
      setDraft(undefined);
    }, TYPING_PAUSE_MS);
    return () => clearTimeout(timer);
  }, [draft]);
  return (
    <input
      type="search"
      placeholder={label}
      aria-label={label}
      value={draft ?? value}
      onChange={({ target }) => setDraft(target.value)}
    />
  );
}

/** A small image, or an icon if there is none or it cannot be loaded. */
export function Preview({ url, icon }: { url: string | undefined; icon: IconName }) {
  const [failed, setFailed] = useState<string>();
  return (
    <span className="preview">
      {url && url !== failed ? (
        <img src={url} alt="" loading="lazy" onError={() => setFailed(url)} />
      ) : (
        <Icon name={icon} />
      )}
    </span>
  );
}

export function Avatar({ user, name }: { user: string; name?: string }) {
  const label = userLabel(user, name);
  const hue = [...user].reduce((sum, letter) => (sum * 31 + letter.codePointAt(0)!) % 360, 7);
  return (
    <span
      className="avatar"
      role="img"
      aria-label={label}
      title={label}
      style={{ background: `oklch(0.48 0.12 ${hue})` }}
    >
      {[...label][0]?.toUpperCase()}
    </span>
  );
}

/** The users who are online. */
export function Avatars({ project }: { project: ProjectInfo }) {
  const { users } = project;
  return (
    <span className="avatars">
      {users.slice(0, 4).map((user) => (
        <Avatar key={user} user={user} name={nameIn(project, user)} />
      ))}
      {users.length > 4 && <small>+{users.length - 4}</small>}
    </span>
  );
}
