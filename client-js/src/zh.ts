/** Error messages in Simplified Chinese. A separate entry point, so that the core does not grow. */

/** A thrown error, a rejection, `status.error` or a validation error. */
export interface ErrorLike {
  message: string;
  code?: string;
  errors?: readonly { message: string; path?: string; pointer?: string }[];
}

const CODES: Record<string, string> = {
  aborted: '请求已取消',
  already_exists: '该名称已被使用，请换一个',
  bad_file: '项目文件无效，请刷新页面',
  budget: '查询需要下载的数据过多，请缩小范围',
  closed: '项目已关闭，请重新打开',
  conflict: '与其他人的修改冲突，请确认后重试',
  contract_changed: '项目的数据结构已更新，请刷新页面后重新修改',
  cycle: '不能把对象移到它自身或其下级之下',
  exists: '该对象已存在',
  expired_id: '这项修改已过期，请确认它是否已生效',
  forbidden: '你无权执行此操作，请联系项目所有者',
  internal: '发生内部错误，请联系管理员',
  invalid_link: '此链接已被撤销或已过期，请索取新的链接',
  no_snapshot: '项目尚未发布，请稍后重试',
  not_found: '对象不存在、已被删除或未加载',
  outside_selection: '这项修改涉及未加载的内容，请先加载相应的部分',
  over_quota: '工作区的配额已用完，请联系工作区所有者',
  project_too_large: '项目过大，无法整体加载，请只打开其中一部分',
  rate_limited: '操作过于频繁，请稍后重试',
  reference: '引用的对象不存在，或要删除的对象仍被引用',
  reset: '项目需要重新加载',
  not_restored: '项目已有改动，撤销未能恢复这些行',
  text_reset: '文本已被重置，这些输入无法合并',
  too_large: '内容过大，请分批保存',
  unauthenticated: '尚未登录或登录已过期，请重新登录',
  unavailable: '暂时不可用，请稍后重试',
  unique: '该值已被使用，请换一个',
  unknown: '无法确定是否已保存，请稍后确认',
  unreachable: '无法连接服务器，请检查网络',
  version_gone: '该版本已不可用',
};

/** Validation errors have no codes, so they are recognized by their text. The tests provoke each of them. */
const MESSAGES: [RegExp, string][] = [
  [/^it must be at least (.+)/, '不能小于 $1'],
  [/^it must be at most (.+)/, '不能大于 $1'],
  [/^it must be more than (.+)/, '必须大于 $1'],
  [/^it must be less than (.+)/, '必须小于 $1'],
  [/^it must be a multiple of (.+)/, '必须是 $1 的倍数'],
  [/^it must be one of (.+)/, '必须是 $1 之一'],
  [/^it has \d+ characters, at least (\d+).*/, '至少需要 $1 个字符'],
  [/^it has \d+ characters, at most (\d+).*/, '不能超过 $1 个字符'],
  [/^.+ (?:items|properties)[,;] .*at least (\d+).*/, '至少需要 $1 项'],
  [/^.+ (?:items|properties)[,;] .*at most (\d+).*/, '不能超过 $1 项'],
  [/^does not match the pattern (.+)/, '格式不正确，应匹配 $1'],
  [/^does not have the format (.+)/, '格式不正确，应为 $1 格式'],
  [/^is too long for its pattern.* (\d+) characters/, '不能超过 $1 个字符'],
  [/^it has the same item twice$/, '不能包含重复的项'],
  [/^.+ is required with (.+)/, '填写 $1 后，此项必填'],
  [/^.+ is required$/, '此项必填'],
  [/^(?:there is|the contract has) no property (.+) here$/, '不存在属性 $1'],
  [/^(.+) is not allowed as a property name$/, '$1 不能用作属性名'],
  [/^an asset needs at least one file$/, '至少需要一个文件'],
  [/^the path (.*) (?:must be relative|is longer|is used twice).*/s, '路径 $1 无效、过长或重复，请重命名'],
  [/^it fits none .*/, '不符合任何一种允许的格式'],
  [/^it fits \d.*/, '必须恰好符合一种允许的格式'],
  [/^(?:this value is not allowed|nothing is allowed here)$/, '不允许使用该值'],
  [/^it must be (.+)/, '必须是 $1'],
];

/** The texts of their codes would give wrong advice for files, or leave out the name and the numbers. */
const ASSET_MESSAGES: [RegExp, string][] = [
  [/^the file (.+) was changed.*/s, '文件 $1 已被修改、删除或无法读取，请重新添加'],
  [/^(?:the asset|with this asset).* (\S+) bytes, the limit is (.+)/, '文件过大：共 $1 字节，上限为 $2 字节'],
  [/^(?:this cluster cannot store files|a proxy in front).*/, '服务器无法接收这些文件，请联系管理员'],
];

const TYPES: Record<string, string> = {
  string: '文本',
  text: '文本',
  number: '数字',
  integer: '整数',
  boolean: '布尔值',
  array: '列表',
  list: '列表',
  object: '对象',
  null: '空值',
  Uint8Array: '二进制数据',
};

function wrongType(message: string): string | undefined {
  const expected = /^\S+ must be (.+)/.exec(message)?.[1]?.replace('true or false', 'boolean');
  const types = expected?.split(' or ').map((type) => TYPES[type.replace(/^an? | \(.*/g, '')]);
  return types?.every(Boolean) ? `必须是${types.join('或')}` : undefined;
}

function validationMessage(message: string): string {
  const rule = MESSAGES.find(([pattern]) => pattern.test(message));
  return wrongType(message) ?? (rule ? message.replace(...rule) : message);
}

/** The message of an error in Chinese. A message without a translation, such as a SQL error, is kept unchanged. */
export function errorMessage({ message, code = 'invalid', errors = [] }: ErrorLike): string {
  const ofAsset = ASSET_MESSAGES.find(([pattern]) => pattern.test(message));
  if (ofAsset) return message.replace(...ofAsset);
  if (code !== 'invalid') return CODES[code] ?? `操作失败：${message}`;
  if (errors.length === 0) return validationMessage(message);
  return errors
    .map((error) => [error.path ?? error.pointer, validationMessage(error.message)].filter(Boolean).join('：'))
    .join('；');
}
