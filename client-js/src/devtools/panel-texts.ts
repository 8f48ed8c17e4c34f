/** The texts of the inspector. */
const en = {
  title: 'Sharelite inspector',
  connection: { connecting: 'Connecting', online: 'Online', offline: 'Offline', closed: 'Disconnected' },
  waiting: (count: number) => `${count} pending`,
  offline: 'Simulate offline',
  latency: 'Latency',
  clear: 'Clear',
  commits: {
    name: 'Commits',
    empty: 'Commits appear here as they arrive.',
    columns: ['Version', 'Time', 'User', 'Tag', 'Changes'],
  },
  pending: {
    name: 'Pending',
    empty: 'The server has answered every mutation.',
    columns: ['Counter', 'Tag', 'Changes'],
  },
  rejected: { name: 'Rejected', empty: 'No edits were rejected.', columns: ['Time', 'Code', 'Reason and changes'] },
  subscriptions: {
    name: 'Subscriptions',
    empty: 'There are no subscriptions.',
    columns: ['Subscribers', 'Reads', 'Read ms', 'Callbacks', 'Callback ms', 'Target'],
  },
  drafts: {
    name: 'Drafts',
    empty: 'No drafts are open.',
    columns: ['Name', 'Scope', 'Conflicts', 'Changes and errors'],
  },
};

const zh: typeof en = {
  title: 'Sharelite 调试面板',
  connection: { connecting: '连接中', online: '在线', offline: '离线', closed: '已断开' },
  waiting: (count) => `${count} 项待确认`,
  offline: '模拟离线',
  latency: '延迟',
  clear: '清空',
  commits: { name: '提交', empty: '收到的提交会显示在这里。', columns: ['版本', '时间', '用户', '标签', '修改'] },
  pending: { name: '待确认', empty: '所有变更都已得到服务器响应。', columns: ['序号', '标签', '修改'] },
  rejected: { name: '被拒绝', empty: '没有被拒绝的修改。', columns: ['时间', '错误码', '原因和修改'] },
  subscriptions: {
    name: '订阅',
    empty: '没有订阅。',
    columns: ['订阅者', '读取次数', '读取 ms', '回调次数', '回调 ms', '目标'],
  },
  drafts: { name: '草稿', empty: '没有打开的草稿。', columns: ['名称', '范围', '冲突', '修改和错误'] },
};

/** The inspector is for the developer, so it follows the browser's language instead of the page's. */
export const panelTexts = (): typeof en => (navigator.language.startsWith('zh') ? zh : en);
