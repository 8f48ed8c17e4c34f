/** The texts of the property panel. */
import { errorMessage, type ErrorLike } from '../zh.js';

const plural = (count: number, word: string): string =>
  `${count.toLocaleString('en')} ${word}${count === 1 ? '' : 's'}`;

export const en = {
  panel: 'Properties',
  nothingSelected: 'Nothing is selected.',
  loading: 'Loading…',
  /** The heading for several selected rows. */
  selected: (count: number) => `${count.toLocaleString('en')} selected`,
  newRow: 'New row',
  search: 'Find a property',
  changedOnly: 'Changed',
  changedOnlyHint: 'Show only values that differ from their default',
  noProperty: 'No property matches.',
  /** How many values of a group differ from their default. */
  differ: (count: number) => `${count} changed`,
  /** The name of the button that resets a property. */
  reset: (title: string) => `Reset ${title}`,
  resetHint: 'Reset to default',
  mixed: 'Mixed',
  none: 'None',
  generated: 'Generated if empty',
  /** The name of the colour picker of a property. */
  pickColor: (title: string) => `Pick ${title}`,
  searchRows: 'Search…',
  noRows: 'No match',
  moreRows: 'Type to find more',
  add: 'Add',
  /** The name of the button that adds an item to a list. */
  addTo: (title: string) => `Add to ${title}`,
  /** What to call an item that has no name. */
  item: (position: number, kind = 'Item') => `${kind} ${position}`,
  /** The name of the button that removes an item. */
  remove: (title: string) => `Remove ${title}`,
  /** The name of the button that moves an item up. */
  moveUp: (title: string) => `Move ${title} up`,
  /** The name of the button that moves an item down. */
  moveDown: (title: string) => `Move ${title} down`,
  previousPage: 'Previous page',
  nextPage: 'Next page',
  /** Which items of a long list are shown. */
  range: (first: number, last: number, total: number) => `${first}–${last} of ${total.toLocaleString('en')}`,
  oneRowOnly: 'Select one row to edit this.',
  richText: 'Formatting is kept, but not shown here.',
  /** The size of a binary value. */
  bytes: (count: number) => plural(count, 'byte'),
  upload: 'Choose file',
  download: 'Download',
  /** Shown instead of an input that has failed. */
  cannotShow: (reason: string) => `This input failed to load: ${reason}`,
  required: 'Enter a value.',
  notANumber: 'Enter a number.',
  notAnInteger: 'Enter a whole number.',
  /** The error for a number below its minimum. */
  atLeast: (minimum: number) => `Enter at least ${minimum}.`,
  /** The error for a number above its maximum. */
  atMost: (maximum: number) => `Enter at most ${maximum}.`,
  notAColor: 'Enter a color such as #3366ff.',
  notJson: 'This is not valid JSON.',
  anotherUser: 'Another user',
  /** Who else has the focus on a field. */
  isEditing: (name: string) => `${name} is editing this`,
  /** A conflict: the other user's value. */
  theyChanged: (name: string, value: string) => `${name} changed this to “${value}”.`,
  /** A conflict with this user's own edit elsewhere. */
  youChanged: (value: string) => `You changed this to “${value}” elsewhere.`,
  /** A conflict: another user has changed a row that the draft deletes. */
  theyChangedRow: (name: string) => `${name} changed what you are deleting.`,
  keepMine: 'Keep mine',
  takeTheirs: 'Take theirs',
  lostRow: 'It was deleted or is no longer loaded, so your edit cannot be saved.',
  discard: 'Discard',
  dismiss: 'Dismiss',
  /** How many entries a shortened list leaves out. */
  more: (count: number) => `and ${count.toLocaleString('en')} more`,
  /** Why a draft was not saved. */
  notSaved: (reason: string) => `Not saved. ${reason}`,
  fixErrors: 'Correct the marked values.',
  /** How many properties the draft changes. */
  changes: (count: number) => (count === 0 ? 'No changes' : plural(count, 'change')),
  /** How many conflicts the draft has. */
  conflicts: (count: number) => plural(count, 'conflict'),
  readOnly: 'Read-only',
  cancel: 'Cancel',
  ok: 'OK',
  /** A validation error or a rejection. */
  error: ({ message }: ErrorLike) => message.replace(/^./, (first) => first.toUpperCase()).replace(/(?<![.?!])$/, '.'),
};

/** All texts of the panel, for its prop `texts`. */
export type PanelTexts = typeof en;

export const zh: PanelTexts = {
  panel: '属性',
  nothingSelected: '未选择任何对象。',
  loading: '正在加载…',
  selected: (count) => `已选择 ${count} 项`,
  newRow: '新建',
  search: '查找属性',
  changedOnly: '已修改',
  changedOnlyHint: '只显示与默认值不同的属性',
  noProperty: '没有匹配的属性。',
  differ: (count) => `${count} 项已修改`,
  reset: (title) => `重置${title}`,
  resetHint: '恢复默认值',
  mixed: '多个值',
  none: '无',
  generated: '留空则自动生成',
  pickColor: (title) => `选取${title}`,
  searchRows: '搜索…',
  noRows: '没有匹配项',
  moreRows: '输入文字以查找更多',
  add: '添加',
  addTo: (title) => `添加到${title}`,
  item: (position, kind) => (kind ? `${kind} ${position}` : `第 ${position} 项`),
  remove: (title) => `移除${title}`,
  moveUp: (title) => `上移${title}`,
  moveDown: (title) => `下移${title}`,
  previousPage: '上一页',
  nextPage: '下一页',
  range: (first, last, total) => `${first}–${last}，共 ${total} 项`,
  oneRowOnly: '只选择一个对象时才能编辑此项。',
  richText: '格式会保留，但不在此处显示。',
  bytes: (count) => `${count} 字节`,
  upload: '选择文件',
  download: '下载',
  cannotShow: (reason) => `无法加载此输入框：${reason}`,
  required: '此项必填',
  notANumber: '请输入数字',
  notAnInteger: '请输入整数',
  atLeast: (minimum) => `不能小于 ${minimum}`,
  atMost: (maximum) => `不能大于 ${maximum}`,
  notAColor: '请输入颜色，例如 #3366ff',
  notJson: '不是有效的 JSON',
  anotherUser: '其他用户',
  isEditing: (name) => `${name} 正在编辑此项`,
  theyChanged: (name, value) => `${name} 已将此项改为“${value}”。`,
  youChanged: (value) => `你已在别处将此项改为“${value}”。`,
  theyChangedRow: (name) => `${name} 修改了你要删除的对象。`,
  keepMine: '保留我的',
  takeTheirs: '采用对方的',
  lostRow: '对象已被删除或不在已加载的范围内，你的修改无法保存。',
  discard: '放弃',
  dismiss: '知道了',
  more: (count) => `另有 ${count} 项`,
  notSaved: (reason) => `未保存：${reason}`,
  fixErrors: '请修正标出的值',
  changes: (count) => (count === 0 ? '没有修改' : `${count} 处修改`),
  conflicts: (count) => `${count} 处冲突`,
  readOnly: '只读',
  cancel: '取消',
  ok: '确定',
  error: errorMessage,
};
