const en = {
  title: 'Board',
  add: 'Add note',
  undo: 'Undo',
  redo: 'Redo',
  move: 'Move note',
  delete: 'Delete note',
  placeholder: 'Write something',
  secondWindow: 'Open a second window',
  guest: 'Guest',
  notOpened: 'The board could not be opened:',
  properties: 'Properties',
  close: 'Close',
  connection: { connecting: 'Connecting', online: 'Online', offline: 'Offline', closed: 'Disconnected' },
  welcome: [
    'Open a second window, then drag this note by its top edge.',
    'Every change is validated and saved in SQLite. Undo reverts only your own.',
    'Make it yours: add a property to board.schema.json, and find it under Properties.',
  ],
};

const zh: typeof en = {
  title: '白板',
  add: '添加便签',
  undo: '撤销',
  redo: '重做',
  move: '移动便签',
  delete: '删除便签',
  placeholder: '写点什么',
  secondWindow: '再打开一个窗口',
  guest: '访客',
  notOpened: '无法打开白板：',
  properties: '属性',
  close: '关闭',
  connection: { connecting: '连接中', online: '在线', offline: '离线', closed: '已断开' },
  welcome: [
    '再打开一个窗口，然后按住顶部拖动这张便签。',
    '每次修改都会经过校验并存入 SQLite。撤销只影响你自己的修改。',
    '动手试试：在 board.schema.json 中添加一个属性，它会出现在“属性”面板中。',
  ],
};

export const texts = navigator.language.startsWith('zh') ? zh : en;
document.documentElement.lang = texts === zh ? 'zh' : 'en';
document.title = texts.title;
