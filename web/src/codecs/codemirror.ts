// CodeMirror for a codec's script. Only `import()` may load this file: it is a chunk of its own.
import { defaultKeymap, history, historyKeymap } from '@codemirror/commands';
import { javascriptLanguage } from '@codemirror/lang-javascript';
import {
  bracketMatching,
  ensureSyntaxTree,
  HighlightStyle,
  indentOnInput,
  syntaxHighlighting,
} from '@codemirror/language';
import { type Diagnostic, linter, lintGutter, lintKeymap, setDiagnostics } from '@codemirror/lint';
import { EditorState, Transaction } from '@codemirror/state';
import { EditorView, highlightSpecialChars, keymap, lineNumbers } from '@codemirror/view';
import { tags } from '@lezer/highlight';
import type { ScriptError } from './codec.ts';

const PARSE_MS_MAX = 200;

const COLOURS = HighlightStyle.define([
  { tag: tags.keyword, color: 'var(--info)' },
  { tag: [tags.string, tags.regexp], color: 'var(--good)' },
  { tag: [tags.number, tags.bool, tags.null], color: 'var(--warning)' },
  { tag: tags.comment, color: 'var(--muted)', fontStyle: 'italic' },
  { tag: tags.function(tags.definition(tags.variableName)), fontWeight: 'bold' },
]);

const SUNKEN = { background: 'var(--sunken)', color: 'var(--text)', borderColor: 'var(--line)' };
const THEME = EditorView.theme({
  '&': { maxHeight: '65vh', fontSize: '13px' },
  '&.cm-focused': { outline: 'none' },
  '.cm-scroller': { fontFamily: 'var(--mono)', lineHeight: '1.55', overflow: 'auto' },
  '.cm-content': { caretColor: 'var(--text)' },
  '.cm-content[aria-readonly=false]': { minHeight: '300px' },
  '.cm-gutters': { ...SUNKEN, color: 'var(--muted)' },
  '.cm-tooltip, .cm-panels': SUNKEN,
  '.cm-lintRange-error': { backgroundColor: 'var(--bad-soft)' },
});

/** Only the first one, because the others mostly follow from it. */
function syntaxError(state: EditorState): Diagnostic | undefined {
  const cursor = ensureSyntaxTree(state, state.doc.length, PARSE_MS_MAX)?.cursor();
  while (cursor?.next()) {
    const { from, to, type } = cursor;
    if (type.isError) return { from, to, severity: 'error', message: 'Syntax error' };
  }
  return undefined;
}

function serverError({ doc }: EditorState, { line, message }: ScriptError): Diagnostic {
  const { from, to } = doc.line(Math.min(Math.max(line, 1), doc.lines));
  return { from, to, severity: 'error', message };
}

/** Chromium would keep the colour of replaced text in an inline style, which the policy forbids. */
function typeOverSelection({ inputType, data, cancelable }: InputEvent, view: EditorView): boolean {
  const { state } = view;
  if (inputType !== 'insertText' || !data || !cancelable || state.selection.main.empty)
    return false;
  if (!state.readOnly) {
    view.dispatch(state.replaceSelection(data), { userEvent: 'input.type', scrollIntoView: true });
  }
  return true;
}

interface Options {
  label: string;
  text: string;
  isReadOnly: boolean;
  onChange: (text: string) => void;
  /** Gets the line of the first syntax error after a pause in typing. */
  onChecked: (line: number | undefined) => void;
}

export type Editor = ReturnType<typeof createEditor>;

export function createEditor(host: HTMLElement, options: Options) {
  let reported: ScriptError | undefined;
  const check = ({ state }: EditorView) => {
    const found = syntaxError(state);
    options.onChecked(found && state.doc.lineAt(found.from).number);
    if (reported) return [serverError(state, reported)];
    return found ? [found] : [];
  };
  // The content security policy forbids <style>. In a shadow root CodeMirror needs none.
  const root = host.shadowRoot ?? host.attachShadow({ mode: 'open' });
  const view = new EditorView({
    root,
    parent: root,
    doc: options.text,
    extensions: [
      [lineNumbers(), highlightSpecialChars(), EditorView.lineWrapping, THEME],
      [javascriptLanguage, syntaxHighlighting(COLOURS), bracketMatching(), indentOnInput()],
      [linter(check), lintGutter(), history()],
      // Tab is not bound, so that it leaves the editor.
      keymap.of([...defaultKeymap, ...historyKeymap, ...lintKeymap]),
      EditorView.domEventHandlers({ beforeinput: typeOverSelection }),
      EditorState.readOnly.of(options.isReadOnly),
      EditorView.contentAttributes.of({
        'aria-label': options.label,
        'aria-readonly': String(options.isReadOnly),
        tabindex: '0',
      }),
      EditorView.updateListener.of(({ transactions, state }) => {
        const isTyped = (one: Transaction) => one.docChanged && !one.annotation(Transaction.remote);
        if (transactions.some(isTyped)) options.onChange(state.doc.toString());
      }),
    ],
  });
  // Outside the shadow root nothing shows that a key was typed into a field, and not as a shortcut.
  view.dom.addEventListener('keydown', (event) => {
    if (!event.ctrlKey && !event.metaKey) event.stopPropagation();
  });
  return {
    setText(text: string) {
      const insert = view.state.toText(text);
      if (insert.eq(view.state.doc)) return;
      const changes = { from: 0, to: view.state.doc.length, insert };
      view.dispatch({ changes, annotations: Transaction.remote.of(true) });
    },
    setError(error: ScriptError | undefined) {
      reported = error;
      view.dispatch(setDiagnostics(view.state, check(view)));
    },
    goToLine(line: number) {
      const { doc } = view.state;
      const anchor = doc.line(Math.min(line, doc.lines)).from;
      view.dispatch({ selection: { anchor }, scrollIntoView: true });
      view.focus();
    },
    destroy: () => view.destroy(),
  };
}
