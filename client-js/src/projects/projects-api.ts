/** The public API for projects, their members and their links. */
import type { OpenOptions } from '../api.js';

/** Which server, and as which user; the same options as for `openStore`. */
export type ProjectsOptions = Pick<OpenOptions, 'url' | 'token'>;

/** What a user may do in a project: a built-in role, or one of its contract. Owners also share, rename and delete it. */
export type Role = 'reader' | 'editor' | 'owner' | (string & {});

/** The rules of a role by table, as in `x-access`. Grant them in place of a name if the contract has no such role. */
export type CustomRole = Record<string, { read?: unknown; write?: unknown; hide?: string[]; change?: string[] }>;

/** The role of a member or a link. */
export interface GrantedRole {
  role: Role | CustomRole;
  /** The values for the conditions of the role, such as `{ layers: ['L3'] }` for `$layers`. */
  parameters: Record<string, unknown>;
}

/** A role to grant. It needs a value for each of its parameters; an empty list matches no row. */
export interface RoleToGrant {
  role: GrantedRole['role'];
  parameters?: GrantedRole['parameters'] | undefined;
}

/** A role that the contract defines in `x-access`. */
export interface ContractRole {
  name: string;
  parameters: RoleParameter[];
}

/** A value that each grant of a role must give. */
export interface RoleParameter {
  name: string;
  /** The type of the property that it is compared with. */
  type: 'string' | 'number' | 'boolean';
  /** Whether it can have several values. The limit of a range cannot. */
  isList: boolean;
}

/** The user that you are authenticated as. */
export interface CurrentUser {
  /** null without a token. */
  user: string | null;
  /** The display name. */
  name: string | null;
  /** Whether the user operates the server. */
  admin: boolean;
  /** The user's roles by workspace, as in their token. `member` opens no project, but allows creating some. */
  workspaces: Record<string, Role | { role: Role | CustomRole; [parameter: string]: unknown }>;
  /** The user's own workspace, if the server gives one to each user. */
  personalWorkspace: string | null;
  /** Whether the user can create projects in at least one workspace. */
  canCreate: boolean;
}

/**
 * A project as you see it. Times are in milliseconds since 1970. If your role hides something, `meta` and `users` are
 * empty, and `by`, `version`, `size` and `updated` are null.
 */
export interface Project {
  id: string;
  workspace: string;
  /** Its name if it has no title; empty if it has neither. */
  title: string;
  name: string | null;
  meta: Record<string, unknown>;
  /** The URL of the image that `meta.thumbnail` refers to. It works for at least a day. */
  thumbnail?: string;
  /** The name of its contract; null if it has a contract of its own. */
  contract: string | null;
  /** Whether everyone who knows the id can read it, or the role of the contract that they get. */
  public: boolean | string;
  created: number;
  /** Its creator; null if you see it through a link, or because it is public. */
  by: string | null;
  /** Your role; `custom` if you were granted rules. */
  role: Role | null;
  /** Whether you are a member, and can leave it. Otherwise your role comes from your token, a link or `public`. */
  member: boolean;
  /** The number of open connections, and their users. */
  connections: number;
  users: string[];
  /** The display names of `by` and `users`, as far as they are known. */
  names: Record<string, string>;
  /** Why its files cannot be read. `version`, `size` and `updated` are then null. */
  problem: string | null;
  version: number | null;
  /** In bytes. */
  size: number | null;
  updated: number | null;
  /** Whether it uses an older version of its contract. */
  outdated: boolean;
}

/** Which projects to list. */
export interface ListOptions {
  /** Without it, you get your projects in all workspaces, including those that are shared with you. */
  workspace?: string | undefined;
  /** A part of the title, in any case. */
  search?: string | undefined;
  /** A minus reverses the order. Default `created`. */
  sort?: 'created' | '-created' | 'title' | '-title' | undefined;
  /** Projects per page, at most 200. Default 100. */
  limit?: number | undefined;
  /** `next` of the previous page. */
  after?: string | undefined;
}

/** One page of projects. */
export interface ProjectPage {
  projects: Project[];
  /** Pass it as `after` to get the next page; undefined on the last one. */
  next: string | undefined;
  /** Present if the page may lack projects, because a shard of the server has not answered. Tell the user. */
  missing?: MissingShards | undefined;
}

/** Why a list may be incomplete. */
export interface MissingShards {
  /** The shards that have not answered. Empty if workspaces were moving between shards. */
  shards: number[];
  /** The slots that are known to be left out, such as `80-ff`. */
  slots: string;
  message: string;
}

/** What an owner can change. Properties that you omit stay as they are. */
export interface ProjectSettings {
  /** Any text. It need not be unique. */
  title?: string;
  /** Unique in the workspace, to open the project as `name:acme/Plan`. null: it has no name. */
  name?: string | null;
  /** Up to 16 KiB of JSON for your lists, such as tags. Replaces all metadata. */
  meta?: Record<string, unknown>;
  /** Whether everyone who knows the id can read the project, or the role of the contract that they get. */
  public?: boolean | string;
}

/** A project to create. */
export interface NewProject extends ProjectSettings {
  /** Default: your personal workspace if you have one, otherwise `default`. */
  workspace?: string;
  /** The name of a contract on the server, or a contract document. Without one, create tables with SQL. */
  contract?: OpenOptions['contract'];
  /**
   * Identifies this request, not the project: a UUID or 32 hexadecimal digits. If you repeat a call with the same id,
   * you get the project of the first attempt. Default: a new one for each call.
   */
  id?: string;
}

/** A copy to create. It inherits the contract and the rows, but no members, links or `public`. */
export interface ForkOptions extends Omit<NewProject, 'contract'> {
  /**
   * Default: the workspace of the origin if you can create projects there, otherwise as for `create`. Only a copy in
   * the same workspace can be merged.
   */
  workspace?: string;
  /** A version number or a named version. Default: the current version. */
  version?: number | string;
}

/** A user with a role in a project. */
export interface Member extends GrantedRole {
  /** The `sub` of their token. */
  user: string;
  /** The display name. */
  name: string | null;
  /** When `by` gave the role, in milliseconds since 1970. */
  created: number;
  by: string;
}

/** The members of a project, for its owners. Users whose token grants the project have access too. */
export interface Members {
  /** All members. */
  list(): Promise<Member[]>;
  /** Adds a member, or changes their role. `name` is shown in the list of members. */
  set(user: string, member: RoleToGrant & { name?: string | null | undefined }): Promise<Member>;
  /** Removes a member and revokes the links that they created. Every member can remove themselves. */
  remove(user: string): Promise<void>;
}

/** A secret that gives a role in one project. Times are in milliseconds since 1970. */
export interface Link extends GrantedRole {
  id: string;
  created: number;
  by: string;
  expires: number | null;
}

/** A link to create, with any role but `owner`. Without `expires`, it works until you revoke it. */
export interface NewLink extends RoleToGrant {
  /** In milliseconds since 1970. */
  expires?: number | undefined;
}

/** A new link with its secret. */
export interface CreatedLink extends Link {
  /** Pass it as `token` to open the project. The server does not store it, so you get it only once. */
  token: string;
}

/** The links of a project, for its owners. */
export interface Links {
  /** All links, including expired ones, without their tokens. */
  list(): Promise<Link[]>;
  /** Creates a link. */
  create(link: NewLink): Promise<CreatedLink>;
  /** Revokes a link. Its visitors lose access within a second. */
  revoke(id: string): Promise<void>;
}

/**
 * The projects on a server (`createProjects`). `project` is an id, or `name:acme/Plan`. Calls reject with StoreError if
 * they fail.
 */
export interface Projects {
  /** The current user, and where they can create projects. */
  me(): Promise<CurrentUser>;
  /** One page of the projects that you can open. Links and `public` put no project in this list. */
  list(options?: ListOptions): Promise<ProjectPage>;
  /** One project. */
  get(project: string): Promise<Project>;
  /** Creates a project. You become its owner. */
  create(options?: NewProject): Promise<Project>;
  /** Copies a project that you can read, such as a template. You become the owner of the copy. */
  fork(project: string, options?: ForkOptions): Promise<Project>;
  /** Changes the title, name or metadata of a project, or whether it is public. */
  update(project: string, settings: ProjectSettings): Promise<Project>;
  /**
   * Sets `meta.thumbnail` to an image among the project's assets, or removes it. It reads the other metadata and writes
   * them back, so a change of them at the same moment can be lost.
   */
  setThumbnail(project: string, ref: string | null): Promise<Project>;
  /** Deletes a project and its history. */
  remove(project: string): Promise<void>;
  /** The roles that the contract of a project defines, besides `reader`, `editor` and `owner`. */
  roles(project: string): Promise<ContractRole[]>;
  /** The members of a project. */
  members(project: string): Members;
  /** The links of a project. */
  links(project: string): Links;
}
