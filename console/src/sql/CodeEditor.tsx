/** CodeMirror. Its colors are in style.css, so that they follow the theme. */
import { acceptCompletion, autocompletion, closeCompletion } from '@codemirror/autocomplete';
import { bracketMatching, syntaxHighlighting } from '@codemirror/language';
import { Compartment, EditorState, Prec } from '@codemirror/state';
import { EditorView, keymap, lineNumbers } from '@codemirror/view';
import { classHighlighter } from '@lezer/highlight';
import { minimalSetup } from 'codemirror';
import { useEffectEvent, useLayoutEffect, useRef, useState } from 'react';
import { language } from '../app/state';
import { t } from '../app/text';
import { useProject } from '../project/context';
import { sqlSupport } from './completion';
import type { SqlEditorProps } from './SqlEditor';

const settings = new Compartment();

export function CodeEditor({ value, onChange, onRun }: SqlEditorProps) {
  const { schema } = useProject();
  const parent = useRef<HTMLDivElement>(null);
  const [view, setView] = useState<EditorView>();
  const change = useEffectEvent(onChange);
  const run = useEffectEvent((editor: EditorView) => {
    closeCompletion(editor);
    onRun(editor.state.doc.toString());
    return true;
  });
  const initialText = useEffectEvent(() => value);
  useLayoutEffect(() => {
    const keys = [
      { key: 'Mod-Enter', run },
      { mac: 'Ctrl-Enter', run },
      // Without a list of completions, Tab leaves the editor (WCAG 2.1.2).
      { key: 'Tab', run: acceptCompletion },
    ];
    const editor = new EditorView({
      parent: parent.current!,
      doc: initialText(),
      extensions: [
        Prec.highest(keymap.of(keys)),
        minimalSetup,
        lineNumbers(),
        bracketMatching(),
        autocompletion({ icons: false }),
        syntaxHighlighting(classHighlighter),
        EditorView.lineWrapping,
        EditorView.updateListener.of(({ docChanged, state }) => docChanged && change(state.doc.toString())),
        settings.of([]),
      ],
    });
    setView(editor);
    return () => editor.destroy();
  }, []);
  // biome-ignore lint/correctness/useExhaustiveDependencies: titles and texts depend on the language.
  useLayoutEffect(() => {
    const extensions = [
      sqlSupport(schema),
      EditorView.contentAttributes.of({ 'aria-label': t('SQL'), 'aria-keyshortcuts': 'Control+Enter', tabindex: '0' }),
      EditorState.phrases.of({ Completions: t('Completions') }),
    ];
    view?.dispatch({ effects: settings.reconfigure(extensions) });
  }, [view, schema, language.use()]);
  useLayoutEffect(() => {
    if (view && value !== view.state.doc.toString())
      view.dispatch({ changes: { from: 0, to: view.state.doc.length, insert: value } });
  }, [view, value]);
  return <div ref={parent} />;
}
