/** React hooks for a store (`hooks.ts`) and for lists of projects, and ready-made components. */
export * from './hooks.js';
export { useAsset } from './asset-hooks.js';
export {
  useLinks,
  useMembers,
  useProjects,
  type LinkList,
  type ListState,
  type MemberList,
  type ProjectList,
} from './project-hooks.js';
export { ShareDialog, type ShareDialogProps } from './share-dialog.js';
export { RejectedEditList, SyncStatus, type EditsProps } from './edit-status.js';
