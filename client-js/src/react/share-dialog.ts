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
import type { ContractRole, CurrentUser, Link, Member, Project, Projects } from '../projects/projects-api.js';
import { isChinese } from './language.js';
import { useLinks, useLoaded, useMembers, type LinkList, type ListState } from './project-hooks.js';
import { choiceOf, roleName, ShareRoles, type RoleChoice } from './share-roles.js';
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
  /** The role that is chosen at first for a link or for making the project public. Default: `reader`, which sees all. */
  guestRole?: string;
  /** What to call the roles of the contract, such as `{ guest: 'Guest' }`. Default: their names. */
  roleTitles?: Readonly<Record<string, string>>;
  /** Default: the language of the page (`<html lang>`), if it is Chinese, or else English. */
  language?: 'en' | 'zh';
}

interface Sharing {
  projects: Projects;
  project: string;
  linkUrl: NonNullable<ShareDialogProps['linkUrl']>;
  findUser: ShareDialogProps['findUser'];
  guestRole: string;
  roleTitles: ShareDialogProps['roleTitles'];
  texts: ShareTexts;
}

interface OwnerSharing extends Sharing {
  roles: ShareRoles;
}

const MEMBER_ROLES = ['reader', 'editor', 'owner'];
const LINK_ROLES = ['reader', 'editor'];
/** 0: the link does not expire. */
const LINK_DAYS = [0, 1, 7, 30];
const DAY_MS = 86_400_000;
const CROSS_ICON = 'M6 6l12 12M18 6L6 18';
const PENCIL_ICON = 'M4 20l1-4L16 5l3 3L8 19z';
const LINK_ICON = 'M10 7H7a5 5 0 000 10h3M14 7h3a5 5 0 010 10h-3M8 12h8';

/**
 * A modal dialog for the members and links of a project, and for making it public. It offers the built-in roles and
 * those of the project's contract. It has the font and the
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
  guestRole = 'reader',
  roleTitles,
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
  const sharing = { projects, project, linkUrl, findUser, guestRole, roleTitles, texts: isChinese(language) ? zh : en };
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
  const { value, state } = useLoaded(useCallback(() => loadProject(projects, id), [projects, id]));
  const [project, me, defined] = value ?? [];
  const hasFailed = defined instanceof Error;
  const roles = new ShareRoles(hasFailed ? undefined : defined, texts, sharing.roleTitles);
  const message = project === undefined ? texts.loading : texts.ownersOnly;
  return h(
    Fragment,
    null,
    h('header', null, h('h2', { id: titleId }, texts.title(project?.title ?? '')), iconButton(texts.close, close)),
    project?.role === 'owner'
      ? h(
          Fragment,
          null,
          hasFailed && h('section', null, loadError({ ...state, error: defined }, texts)),
          h(OwnerSections, { sharing: { ...sharing, roles }, project, user: me?.user }),
        )
      : h('section', null, loadError(state, texts) ?? h('p', { role: 'status' }, message)),
  );
}

/** An owner can take access away even while the contract cannot be read, so that error is a result. */
function loadProject(projects: Projects, id: string): Promise<[Project, CurrentUser, ContractRole[] | Error]> {
  return Promise.all([projects.get(id), projects.me(), projects.roles(id).catch((error: Error) => error)]);
}

function OwnerSections({
  sharing,
  project,
  user,
}: {
  sharing: OwnerSharing;
  project: Project;
  user: string | null | undefined;
}): ReactElement {
  const links = useLinks(sharing.projects, sharing.project);
  return h(
    Fragment,
    null,
    h(MemberSection, { sharing, ownUser: user, onRemoved: links.reload }),
    h(LinkSection, { sharing, links }),
    h(PublicSection, { sharing, initial: project.public }),
  );
}

/** Removing a member also revokes their links, so `onRemoved` loads those again. */
function MemberSection({
  sharing: { projects, project, findUser, texts, roles },
  ownUser,
  onRemoved,
}: {
  sharing: OwnerSharing;
  ownUser: string | null | undefined;
  onRemoved(): Promise<void>;
}): ReactElement {
  const list = useMembers(projects, project);
  const actions = useActions(texts);
  const section = useRef<HTMLElement>(null);
  const [text, setText] = useState('');
  const [choice, setChoice] = useState(choiceOf('editor'));
  const [edited, setEdited] = useState<{ user: string; choice: RoleChoice }>();

  async function add(): Promise<void> {
    const typed = text.trim();
    const found = findUser === undefined ? { user: typed } : await findUser(typed);
    if (found === undefined) throw new Error(texts.unknownUser(typed));
    const existing = list.members.find(({ user }) => user === found.user);
    if (existing !== undefined) throw new Error(texts.alreadyMember(nameOf(existing)));
    await list.set(found.user, { ...found, ...roles.granted(choice) });
    setText((current) => (current === text ? '' : current));
  }

  async function remove({ user }: Member): Promise<void> {
    // The button that has the focus disappears together with its member.
    section.current?.focus();
    await list.remove(user);
    await onRemoved();
  }

  async function change({ user, name }: Member, chosen: RoleChoice): Promise<void> {
    await list.set(user, { ...roles.granted(chosen), name });
    if (roles.parameters(chosen.role).length > 0) stopEditing();
  }

  function stopEditing(): void {
    section.current?.focus();
    setEdited(undefined);
  }

  /** A role with parameters is granted only when the owner saves their values. */
  function chooseRole(member: Member, role: string): void {
    const hasParameters = roles.parameters(role).length > 0;
    setEdited(hasParameters ? { user: member.user, choice: roles.choice(role, member) } : undefined);
    if (!hasParameters && role !== roleName(member)) actions.run(() => change(member, choiceOf(role)));
  }

  function parameterForm(member: Member, chosen: RoleChoice): ReactElement {
    return h(
      'form',
      { onSubmit: actions.onSubmit(() => change(member, chosen)) },
      roles.inputs(chosen, (choice) => setEdited({ user: member.user, choice })),
      h('button', { type: 'button', onClick: stopEditing }, texts.cancel),
      h('button', { className: 'sharelite-primary', 'aria-disabled': actions.isBusy }, texts.save),
    );
  }

  function row(member: Member): ReactElement {
    const { user, name } = member;
    const shown = nameOf(member);
    const role = roleName(member);
    const chosen = edited?.user === user ? edited.choice : undefined;
    const choose = (role: string): void => chooseRole(member, role);
    return h(
      'li',
      { key: user },
      avatar([...shown][0]?.toUpperCase()),
      described(user === ownUser ? shown + texts.you : shown, name !== null && user, roles.describe(member)),
      // Owners cannot lock themselves out by accident.
      user === ownUser
        ? h('span', { className: 'sharelite-own-role' }, roles.label(role))
        : h(
            Fragment,
            null,
            roles.parameters(role).length > 0 &&
              iconButton(texts.changeParameters(shown), () => choose(role), PENCIL_ICON),
            select(texts.roleOf(shown), roles.names(MEMBER_ROLES, role), roles.label, chosen?.role ?? role, choose),
            iconButton(texts.remove(shown), () => actions.run(() => remove(member))),
          ),
      chosen && parameterForm(member, chosen),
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
      select(texts.newMemberRole, roles.names(MEMBER_ROLES), roles.label, choice.role, (role) =>
        setChoice(choiceOf(role)),
      ),
      roles.inputs(choice, setChoice),
      h('button', { className: 'sharelite-primary', 'aria-disabled': actions.isBusy }, texts.add),
    ),
    actions.error ?? loadError(list, texts),
    h('ul', null, list.members.toSorted(byName).map(row)),
  );
}

function LinkSection({ sharing, links }: { sharing: OwnerSharing; links: LinkList }): ReactElement {
  const { linkUrl, guestRole, texts, roles } = sharing;
  const actions = useActions(texts);
  const section = useRef<HTMLElement>(null);
  const [choice, setChoice] = useState(choiceOf(guestRole));
  const [days, setDays] = useState(0);
  const [created, setCreated] = useState<{ id: string; url: string }>();

  async function create(): Promise<void> {
    const expires = days === 0 ? undefined : Date.now() + days * DAY_MS;
    const { id, token } = await links.create({ ...roles.granted(choice), expires });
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
      described(`${roles.label(roleName(link))} · ${expiry}`, roles.describe(link), texts.created(link.created)),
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
      select(texts.newLinkRole, roles.names(LINK_ROLES, choice.role), roles.label, choice.role, (role) =>
        setChoice(choiceOf(role)),
      ),
      select(texts.expiry, LINK_DAYS, texts.lifetime, days, setDays),
      roles.inputs(choice, setChoice),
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

/** The role can be chosen first, so that the whole project is never public in between. */
function PublicSection({ sharing, initial }: { sharing: OwnerSharing; initial: Project['public'] }): ReactElement {
  const { projects, project, texts, roles } = sharing;
  const actions = useActions(texts);
  const [isPublic, setPublic] = useState(initial !== false);
  const [role, setRole] = useState(initial === true ? 'reader' : initial || sharing.guestRole);
  const save = (isOn: boolean, chosen: string): void =>
    actions.run(async () => {
      await projects.update(project, { public: isOn && (chosen === 'reader' || chosen) });
      setPublic(isOn);
      setRole(chosen);
    });
  const choose = (chosen: string): void => (isPublic ? save(true, chosen) : setRole(chosen));
  const names = roles.names(['reader'], role).filter((name) => name === role || roles.parameters(name).length === 0);
  const id = useId();
  const hint = role === 'reader' ? texts.publicHint : texts.publicRoleHint(roles.label(role));
  return h(
    'section',
    null,
    h(
      'div',
      { className: 'sharelite-row' },
      h('label', { htmlFor: id, className: 'sharelite-grow' }, described(h('strong', null, texts.public), hint)),
      names.length > 1 && select(texts.publicRole, names, roles.label, role, choose),
      h('input', { id, type: 'checkbox', checked: isPublic, onChange: () => save(!isPublic, role) }),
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

function described(title: ReactNode, ...descriptions: (string | false)[]): ReactElement {
  const lines = descriptions.map((description) => description && h('small', null, description));
  return h('span', { className: 'sharelite-grow' }, title, ...lines);
}

function avatar(content: ReactNode): ReactElement {
  return h('span', { className: 'sharelite-avatar', 'aria-hidden': true }, content);
}

function iconButton(label: string, onClick: () => void, path = CROSS_ICON): ReactElement {
  const className = 'sharelite-quiet sharelite-icon';
  return h('button', { type: 'button', className, 'aria-label': label, title: label, onClick }, icon(path));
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
