/** A ready-made dialog in which an owner shares a project: with members, with links, or with everyone. */
'use client';

import {
  createElement as h,
  Fragment,
  useCallback,
  useEffect,
  useId,
  useRef,
  useState,
  type FormEvent,
  type HTMLAttributes,
  type ReactElement,
  type ReactNode,
  type SyntheticEvent,
} from 'react';
import { linkUrl as defaultLinkUrl } from '../projects/link-urls.js';
import type { Link, Member, Project, Projects, Role } from '../projects/projects-api.js';
import { isChinese } from './language.js';
import { useLinks, useLoaded, useMembers, type LinkList, type ListState } from './project-hooks.js';
import { SHARE_STYLES } from './share-styles.js';
import { en, zh, type ShareTexts } from './share-texts.js';

/** Other attributes, such as `className` and `style`, go to the `<dialog>`; `nonce` goes to its style sheet. */
export interface ShareDialogProps extends HTMLAttributes<HTMLDialogElement> {
  /** The result of `createProjects`. Call that once, not on every render. */
  projects: Projects;
  /** The id of the project. */
  project: string;
  open: boolean;
  /** Called when the user has closed the dialog. Set `open` to false. */
  onClose(): void;
  /** The URL of your page that opens a link. Default: `linkUrl`, which adds `#link=<token>` to the current URL. */
  linkUrl?(token: string): string;
  /**
   * Finds a user of your login by what the owner has typed, such as an email address; undefined if there is none.
   * Without it, the owner types the id of the user.
   */
  findUser?(text: string): Promise<{ user: string; name?: string } | undefined>;
  /** Default: the language of the page (`<html lang>`), if it is Chinese, or else English. */
  language?: 'en' | 'zh';
}

interface Sharing {
  projects: Projects;
  project: string;
  linkUrl: NonNullable<ShareDialogProps['linkUrl']>;
  findUser: ShareDialogProps['findUser'];
  texts: ShareTexts;
}

const MEMBER_ROLES: readonly Role[] = ['reader', 'editor', 'owner'];
const LINK_ROLES: readonly Link['role'][] = ['reader', 'editor'];
/** 0: the link does not expire. */
const LINK_DAYS = [0, 1, 7, 30];
const DAY_MS = 86_400_000;
const CROSS_ICON = 'M6 6l12 12M18 6L6 18';
const LINK_ICON = 'M10 7H7a5 5 0 000 10h3M14 7h3a5 5 0 010 10h-3M8 12h8';

/**
 * A modal dialog for the members and links of a project, and for making it public. It has the font and the
 * `color-scheme` of the page. Theme it with the CSS variables `--sharelite-accent`, `--sharelite-accent-text`,
 * `--sharelite-background`, `--sharelite-text`, `--sharelite-line`, `--sharelite-bad` and `--sharelite-radius`.
 */
export function ShareDialog({
  projects,
  project,
  open,
  onClose,
  linkUrl = defaultLinkUrl,
  findUser,
  language,
  className = '',
  nonce,
  ...attributes
}: ShareDialogProps): ReactElement {
  const dialog = useRef<HTMLDialogElement>(null);
  const titleId = useId();
  useEffect(() => {
    if (!open) dialog.current?.close();
    else if (!dialog.current?.open) dialog.current?.showModal();
  }, [open]);
  const sharing = { projects, project, linkUrl, findUser, texts: isChinese(language) ? zh : en };
  const closed = (event: SyntheticEvent): void => {
    // React passes this event on to a dialog around this one.
    event.stopPropagation();
    if (open && !dialog.current?.open) onClose();
  };
  return h(
    'dialog',
    {
      'aria-labelledby': titleId,
      ...attributes,
      ref: dialog,
      className: `sharelite-share ${className}`,
      onClose: closed,
    },
    h('style', { nonce }, SHARE_STYLES),
    // Closing forgets the token of a new link, and opening loads everything again.
    open && h(Content, { key: project, sharing, titleId, close: () => dialog.current?.close() }),
  );
}

function Content({ sharing, titleId, close }: { sharing: Sharing; titleId: string; close(): void }): ReactElement {
  const { projects, project: id, texts } = sharing;
  const { value, state } = useLoaded(useCallback(() => Promise.all([projects.get(id), projects.me()]), [projects, id]));
  const [project, me] = value ?? [];
  const message = project === undefined ? texts.loading : texts.ownersOnly;
  return h(
    Fragment,
    null,
    h('header', null, h('h2', { id: titleId }, texts.title(project?.title ?? '')), crossButton(texts.close, close)),
    project?.role === 'owner'
      ? h(OwnerSections, { sharing, project, user: me?.user })
      : h('section', null, loadError(state, texts) ?? h('p', { role: 'status' }, message)),
  );
}

function OwnerSections({
  sharing,
  project,
  user,
}: {
  sharing: Sharing;
  project: Project;
  user: string | null | undefined;
}): ReactElement {
  const links = useLinks(sharing.projects, sharing.project);
  return h(
    Fragment,
    null,
    h(MemberSection, { sharing, ownUser: user, onRemoved: links.reload }),
    h(LinkSection, { sharing, links }),
    h(PublicSection, { sharing, wasPublic: project.public }),
  );
}

/** Removing a member also revokes their links, so `onRemoved` loads those again. */
function MemberSection({
  sharing: { projects, project, findUser, texts },
  ownUser,
  onRemoved,
}: {
  sharing: Sharing;
  ownUser: string | null | undefined;
  onRemoved(): Promise<void>;
}): ReactElement {
  const list = useMembers(projects, project);
  const actions = useActions(texts);
  const section = useRef<HTMLElement>(null);
  const [text, setText] = useState('');
  const [role, setRole] = useState<Role>('editor');

  async function add(): Promise<void> {
    const typed = text.trim();
    const found = findUser === undefined ? { user: typed } : await findUser(typed);
    if (found === undefined) throw new Error(texts.unknownUser(typed));
    const existing = list.members.find(({ user }) => user === found.user);
    if (existing !== undefined) throw new Error(texts.alreadyMember(nameOf(existing)));
    await list.set(found.user, { ...found, role });
    setText((current) => (current === text ? '' : current));
  }

  async function remove({ user }: Member): Promise<void> {
    // The button that has the focus disappears together with its member.
    section.current?.focus();
    await list.remove(user);
    await onRemoved();
  }

  function row(member: Member): ReactElement {
    const { user, name } = member;
    const shown = nameOf(member);
    const change = (role: Role): void => actions.run(() => list.set(user, { role, name }));
    return h(
      'li',
      { key: user },
      avatar([...shown][0]?.toUpperCase()),
      described(user === ownUser ? shown + texts.you : shown, name !== null && user),
      // Owners cannot lock themselves out by accident.
      user === ownUser
        ? h('span', { className: 'sharelite-own-role' }, texts.roles[member.role])
        : h(
            Fragment,
            null,
            select(texts.roleOf(shown), MEMBER_ROLES, (each) => texts.roles[each], member.role, change),
            crossButton(texts.remove(shown), () => actions.run(() => remove(member))),
          ),
    );
  }

  const prompt = findUser === undefined ? texts.userId : texts.userSearch;
  return h(
    'section',
    { 'aria-label': texts.members, ref: section, tabIndex: -1 },
    h('h3', null, texts.members),
    h(
      'form',
      { onSubmit: actions.onSubmit(add) },
      h('input', {
        type: 'text',
        'aria-label': prompt,
        placeholder: prompt,
        required: true,
        pattern: '.*\\S.*',
        autoCapitalize: 'none',
        autoComplete: 'off',
        spellCheck: false,
        value: text,
        onChange: (event) => setText(event.target.value),
      }),
      select(texts.newMemberRole, MEMBER_ROLES, (each) => texts.roles[each], role, setRole),
      h('button', { className: 'sharelite-primary', 'aria-disabled': actions.isBusy }, texts.add),
    ),
    actions.error ?? loadError(list, texts),
    h('ul', null, list.members.toSorted(byName).map(row)),
  );
}

function LinkSection({ sharing: { linkUrl, texts }, links }: { sharing: Sharing; links: LinkList }): ReactElement {
  const actions = useActions(texts);
  const section = useRef<HTMLElement>(null);
  const [role, setRole] = useState<Link['role']>('reader');
  const [days, setDays] = useState(0);
  const [created, setCreated] = useState<{ id: string; url: string }>();

  async function create(): Promise<void> {
    const { id, token } = await links.create({ role, expires: days === 0 ? undefined : Date.now() + days * DAY_MS });
    setCreated({ id, url: linkUrl(token) });
  }

  async function revoke({ id }: Link): Promise<void> {
    section.current?.focus();
    await links.revoke(id);
    setCreated((shown) => (shown?.id === id ? undefined : shown));
  }

  function row(link: Link): ReactElement {
    const { id, expires } = link;
    const expiry = expires === null ? texts.lifetime(0) : expires > Date.now() ? texts.expires(expires) : texts.expired;
    const onClick = (): void => actions.run(() => revoke(link));
    return h(
      'li',
      { key: id },
      avatar(icon(LINK_ICON)),
      described(`${texts.roles[link.role]} · ${expiry}`, texts.created(link.created)),
      h('button', { type: 'button', className: 'sharelite-quiet sharelite-danger', onClick }, texts.revoke),
    );
  }

  return h(
    'section',
    { 'aria-label': texts.links, ref: section, tabIndex: -1 },
    h('div', null, h('h3', null, texts.links), h('small', null, texts.linksHint)),
    h(
      'form',
      { onSubmit: actions.onSubmit(create) },
      select(texts.newLinkRole, LINK_ROLES, (each) => texts.roles[each], role, setRole),
      select(texts.expiry, LINK_DAYS, texts.lifetime, days, setDays),
      h('button', { 'aria-disabled': actions.isBusy }, texts.createLink),
    ),
    actions.error ?? loadError(links, texts),
    created && h(NewLink, { key: created.id, url: created.url, texts }),
    h('ul', null, links.links.toSorted(byTime).reverse().map(row)),
  );
}

function NewLink({ url, texts }: { url: string; texts: ShareTexts }): ReactElement {
  const input = useRef<HTMLInputElement>(null);
  const [result, setResult] = useState<'copyNow' | 'copied' | 'notCopied'>('copyNow');
  const selectUrl = useCallback(() => {
    input.current?.focus();
    input.current?.select();
    input.current?.scrollTo(0, 0);
  }, []);
  useEffect(selectUrl, [selectUrl]);

  async function copy(): Promise<void> {
    try {
      await navigator.clipboard.writeText(url);
      setResult('copied');
    } catch {
      // Pages without HTTPS have no clipboard.
      selectUrl();
      setResult('notCopied');
    }
  }

  return h(
    'div',
    { className: 'sharelite-new-link' },
    h(
      'div',
      { className: 'sharelite-row' },
      h('input', { type: 'text', 'aria-label': texts.newLink, readOnly: true, value: url, ref: input }),
      h('button', { type: 'button', className: 'sharelite-primary', onClick: copy }, texts.copy),
    ),
    h('small', { role: 'status' }, texts[result]),
  );
}

function PublicSection({ sharing, wasPublic }: { sharing: Sharing; wasPublic: boolean }): ReactElement {
  const { projects, project, texts } = sharing;
  const actions = useActions(texts);
  const [isPublic, setPublic] = useState(wasPublic);
  const toggle = (): void =>
    actions.run(async () => setPublic((await projects.update(project, { public: !isPublic })).public));
  return h(
    'section',
    null,
    h(
      'label',
      { className: 'sharelite-row' },
      described(h('strong', null, texts.public), texts.publicHint),
      h('input', { type: 'checkbox', checked: isPublic, onChange: toggle }),
    ),
    actions.error,
  );
}

/** Runs the actions of a section in order, and shows the last error. Controls stay enabled, to keep the focus. */
function useActions(texts: ShareTexts): {
  isBusy: boolean;
  error: ReactElement | undefined;
  run(action: () => Promise<unknown>): void;
  onSubmit(action: () => Promise<unknown>): (event: FormEvent) => void;
} {
  const queue = useRef<Promise<unknown>>(Promise.resolve());
  const [running, setRunning] = useState(0);
  const [error, setError] = useState<Error>();
  function run(action: () => Promise<unknown>): void {
    setError(undefined);
    setRunning((count) => count + 1);
    queue.current = queue.current
      .then(action)
      .catch(setError)
      .finally(() => setRunning((count) => count - 1));
  }
  return {
    isBusy: running > 0,
    error: error && h('p', { role: 'alert' }, texts.error(error)),
    run,
    onSubmit: (action) => (event) => {
      event.preventDefault();
      if (running === 0) run(action);
    },
  };
}

function loadError({ error, reload }: ListState, texts: ShareTexts): ReactElement | undefined {
  if (error === undefined) return undefined;
  return h(
    'div',
    { role: 'alert', className: 'sharelite-row' },
    h('span', { className: 'sharelite-grow' }, texts.error(error)),
    h('button', { type: 'button', onClick: reload }, texts.retry),
  );
}

function select<T extends string | number>(
  label: string,
  choices: readonly T[],
  textOf: (choice: T) => string,
  value: T,
  choose: (choice: T) => void,
): ReactElement {
  const onChange = (event: FormEvent<HTMLSelectElement>): void => choose(choices[event.currentTarget.selectedIndex]!);
  return h(
    'select',
    { 'aria-label': label, value, onChange },
    choices.map((choice) => h('option', { key: choice, value: choice }, textOf(choice))),
  );
}

function described(title: ReactNode, description: string | false): ReactElement {
  return h('span', { className: 'sharelite-grow' }, title, description && h('small', null, description));
}

function avatar(content: ReactNode): ReactElement {
  return h('span', { className: 'sharelite-avatar', 'aria-hidden': true }, content);
}

function crossButton(label: string, onClick: () => void): ReactElement {
  const className = 'sharelite-quiet sharelite-icon';
  return h('button', { type: 'button', className, 'aria-label': label, title: label, onClick }, icon(CROSS_ICON));
}

function icon(path: string): ReactElement {
  return h(
    'svg',
    { viewBox: '0 0 24 24', width: '1.15em', height: '1.15em', 'aria-hidden': true },
    h('path', { d: path, fill: 'none', stroke: 'currentColor', strokeWidth: 2, strokeLinecap: 'round' }),
  );
}

const nameOf = ({ name, user }: Member): string => name ?? user;
const byName = (one: Member, other: Member): number => nameOf(one).localeCompare(nameOf(other));
const byTime = (one: Link, other: Link): number => one.created - other.created;
