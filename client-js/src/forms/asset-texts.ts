/** The texts of the file field. */
import { errorMessage, type ErrorLike } from '../zh.js';

export const en = {
  none: 'No file',
  drop: 'Drop a file or a folder here',
  chooseFile: 'Choose file',
  chooseFolder: 'Choose folder',
  replace: 'Replace',
  clear: 'Clear',
  cancel: 'Cancel',
  retry: 'Try again',
  mainFile: 'Main file',
  files: (count: number) => `${count.toLocaleString('en')} files`,
  reading: 'Reading…',
  stillReading: 'Wait until the file has been read.',
  states: { local: 'Waiting for upload', missing: 'On its way', ready: 'Uploaded', rejected: 'Not uploaded' },
  uploading: 'Uploading…',
  notAReference: 'This is not a reference to a file.',
  wrongFile: (name: string, wanted: string) => `“${name}” does not fit here. Choose ${wanted}.`,
  wrongFolder: (wanted: string) => `None of these files fits here. One must be ${wanted}.`,
  ofType: (extensions: string[]) => `a file that ends in ${extensions.join(', ').replace(/, (?!.*,)/, ' or ')}`,
  matching: (pattern: string) => `a file whose name matches ${pattern}`,
  error: ({ message }: ErrorLike) => message,
};

export const zh: typeof en = {
  none: '没有文件',
  drop: '将文件或文件夹拖到这里',
  chooseFile: '选择文件',
  chooseFolder: '选择文件夹',
  replace: '替换',
  clear: '清除',
  cancel: '取消',
  retry: '重试',
  mainFile: '主文件',
  files: (count) => `${count.toLocaleString('zh')} 个文件`,
  reading: '正在读取…',
  stillReading: '请等待文件读取完成。',
  states: { local: '等待上传', missing: '正在传输', ready: '已上传', rejected: '未能上传' },
  uploading: '正在上传…',
  notAReference: '这不是文件的引用。',
  wrongFile: (name, wanted) => `“${name}”不符合要求，请选择${wanted}。`,
  wrongFolder: (wanted) => `这些文件都不符合要求，其中必须有${wanted}。`,
  ofType: (extensions) => `以 ${extensions.join('、')} 结尾的文件`,
  matching: (pattern) => `名称匹配 ${pattern} 的文件`,
  // Only the English message has the numbers and the name of the file.
  error(error) {
    const translated = errorMessage(error);
    return translated.includes(error.message) ? translated : `${translated}（${error.message}）`;
  },
};
