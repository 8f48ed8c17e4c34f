/** Forms speak the language of their page. */
import { pageLanguage } from '../bindings/typed-text.js';
import { errorMessage, type ErrorLike } from '../zh.js';

const en = {
  add: 'Add',
  remove: 'Remove',
  moveUp: 'Move up',
  moveDown: 'Move down',
  needsKey: (titles: string[]) => `Give each item its own “${titles.join('” and “')}”.`,
  chooseColor: (title: string) => `${title}: choose a colour`,
  loadFile: 'Load file',
  notJson: 'This is not valid JSON. Put texts in double quotes.',
  anotherUser: 'Another user',
  editing: (names: string[]) => `${names.join(', ')} ${names.length === 1 ? 'is' : 'are'} editing`,
  conflict: (name: string) => `${name} has also changed this.`,
  keepMine: 'Keep mine',
  useTheirs: 'Use theirs',
  error: ({ message }: ErrorLike) => message,
  at: (title: string, message: string) => `${title}: ${message}`,
};

const zh: typeof en = {
  add: '添加',
  remove: '删除',
  moveUp: '上移',
  moveDown: '下移',
  needsKey: (titles) => `每一项都要填写“${titles.join('”和“')}”，且不能重复`,
  chooseColor: (title) => `${title}：选择颜色`,
  loadFile: '从文件载入',
  notJson: '不是有效的 JSON，文本请加上英文双引号',
  anotherUser: '其他用户',
  editing: (names) => `${names.join('、')} 正在编辑`,
  conflict: (name) => `${name} 也修改了此项。`,
  keepMine: '保留我的',
  useTheirs: '采用对方的',
  error: ({ message, code = 'invalid' }) => errorMessage({ message, code }),
  at: (title, message) => `${title}：${message}`,
};

export function textsOf(language = pageLanguage()): typeof en {
  return language.startsWith('zh') ? zh : en;
}
