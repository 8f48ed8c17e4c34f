/** The texts of the share dialog. */
import { errorMessage, type ErrorLike } from '../zh.js';

const formatTime = (time: number, locale: string): string =>
  new Date(time).toLocaleString(locale, { dateStyle: 'medium', timeStyle: 'short' });

const ERRORS: Record<string, string> = {
  unreachable: 'The server cannot be reached. Check your connection and try again.',
  unauthenticated: 'Your session has ended. Log in again.',
};

export const en = {
  title: (project: string) => (project ? `Share “${project}”` : 'Share'),
  close: 'Close',
  loading: 'Loading…',
  retry: 'Try again',
  ownersOnly: 'Only an owner can share this project.',
  roles: { reader: 'Can view', editor: 'Can edit', owner: 'Owner' },
  members: 'Members',
  userId: 'User ID',
  userSearch: 'Name or email address',
  newMemberRole: 'Role of the new member',
  add: 'Add',
  you: ' (you)',
  roleOf: (member: string) => `Role of ${member}`,
  remove: (member: string) => `Remove ${member}`,
  unknownUser: (text: string) => `No user was found for “${text}”.`,
  alreadyMember: (member: string) => `${member} is already a member.`,
  links: 'Links',
  linksHint: 'Anyone with a link can open the project without logging in.',
  newLinkRole: 'Role of the new link',
  expiry: 'Expiry of the new link',
  lifetime: (days: number) => (days === 0 ? 'No expiry' : days === 1 ? 'For 1 day' : `For ${days} days`),
  createLink: 'Create link',
  newLink: 'New link',
  copyNow: 'Copy this link now. It is shown only once.',
  copy: 'Copy',
  copied: 'Copied.',
  notCopied: 'The browser does not allow copying here. Copy the selected text instead.',
  created: (time: number) => `Created ${formatTime(time, 'en')}`,
  expires: (time: number) => `Expires ${formatTime(time, 'en')}`,
  expired: 'Expired',
  revoke: 'Revoke',
  public: 'Public',
  publicHint: 'Anyone who knows the address of the project can view it.',
  error: ({ code = '', message }: ErrorLike) => ERRORS[code] ?? message.charAt(0).toUpperCase() + message.slice(1),
};

export type ShareTexts = typeof en;

export const zh: ShareTexts = {
  title: (project) => (project ? `分享“${project}”` : '分享'),
  close: '关闭',
  loading: '正在加载…',
  retry: '重试',
  ownersOnly: '只有所有者才能分享此项目。',
  roles: { reader: '可查看', editor: '可编辑', owner: '所有者' },
  members: '成员',
  userId: '用户 ID',
  userSearch: '姓名或电子邮箱',
  newMemberRole: '新成员的角色',
  add: '添加',
  you: '（你）',
  roleOf: (member) => `${member} 的角色`,
  remove: (member) => `移除 ${member}`,
  unknownUser: (text) => `未找到用户“${text}”。`,
  alreadyMember: (member) => `${member} 已经是成员。`,
  links: '链接',
  linksHint: '任何获得链接的人无需登录即可打开项目。',
  newLinkRole: '新链接的角色',
  expiry: '新链接的有效期',
  lifetime: (days) => (days === 0 ? '永久有效' : `${days} 天内有效`),
  createLink: '创建链接',
  newLink: '新链接',
  copyNow: '请立即复制此链接，它只显示一次。',
  copy: '复制',
  copied: '已复制。',
  notCopied: '浏览器不允许在此复制，请手动复制选中的文本。',
  created: (time) => `创建于 ${formatTime(time, 'zh-CN')}`,
  expires: (time) => `${formatTime(time, 'zh-CN')} 到期`,
  expired: '已过期',
  revoke: '撤销',
  public: '公开',
  publicHint: '任何知道项目地址的人都可以查看。',
  // Here, the only conflict is that there are too many members or links.
  error: (error) => (error.code === 'conflict' ? '成员或链接的数量已达上限，请先移除一些' : errorMessage(error)),
};
