// Dialogs and their fields.

import { html, useLayoutEffect, useRef, useState } from '../vendor/preact.js';
import { useAction } from '../lib/api.js';
import { offsetName, timesOf } from '../lib/format.js';
import { Command, ErrorText, WriteButton } from './common.js';

/** The browser keeps the focus in the dialog, closes it with Esc, and returns the focus. After typing, Esc only leaves the field. */
export function Dialog({ title, onClose, children }) {
  const dialog = useRef(/** @type {any} */ (null));
  useLayoutEffect(() => {
    dialog.current.showModal();
    dialog.current.querySelector('input, select')?.focus();
  }, []);
  const isEdited = useRef(false);
  const keepDraft = (event) => {
    if (event.key !== 'Escape' || !isEdited.current || !event.target.matches('input, textarea')) return;
    event.preventDefault();
    dialog.current.querySelector('header button').focus();
  };
  return html`
    <dialog class="card" ref=${dialog} aria-label=${title} onClose=${onClose} onInput=${() => (isEdited.current = true)} onKeyDown=${keepDraft}>
      <header><h2>${title}</h2><button class="bare" onClick=${() => dialog.current.close()}>Close</button></header>
      ${children}
    </dialog>`;
}

/** A button that opens a dialog which changes the cluster. */
export function DialogButton({ label, title = label.replace('…', ''), kind, children }) {
  const [isOpen, setOpen] = useState(false);
  return html`
    <${WriteButton} class=${kind} onClick=${() => setOpen(true)}>${label}<//>
    ${isOpen && html`<${Dialog} title=${title} onClose=${() => setOpen(false)}>${children}<//>`}`;
}

/** Closes its dialog when `onSubmit` has succeeded, and otherwise shows the error. */
export function DialogForm({ action, onSubmit, isReady = true, command, children }) {
  const { run, error, isBusy } = useAction();
  const submit = (event) => {
    event.preventDefault();
    const dialog = event.target.closest('dialog');
    run(async () => {
      await onSubmit();
      dialog.close();
    });
  };
  return html`
    <form class="form" onSubmit=${submit}>
      ${children}
      <${ErrorText} error=${error} />
      <div class="row"><span class="grow" /><button class="primary" data-writes disabled=${isBusy || !isReady}>${action}</button></div>
    </form>
    ${command && html`<${Command} line=${command} />`}`;
}

/**
 * Returns the values of a form, and a function that returns the attributes of the field with a name. Another `version` resets them.
 * @template {Record<string, string>} T @param {T} initial @returns {[T, (name: keyof T) => object]}
 */
export function useFields(initial, version = '') {
  const [values, setValues] = useState(initial);
  useLayoutEffect(() => setValues(initial), [version]);
  return [values, (name) => ({ value: values[name], onInput: (event) => setValues({ ...values, [name]: event.target.value }) })];
}

/** An input with its label. With `options` it is a choice, and with `rows` a text area. */
export function Field({ label, hint, options, ...rest }) {
  const tag = options ? 'select' : rest.rows ? 'textarea' : 'input';
  return html`
    <label class="field">
      ${label}${hint && html`<span class="hint">${hint}</span>`}
      <${tag} aria-label=${label} autocomplete="off" spellcheck=${false} ...${rest}>
        ${options && Object.entries(options).map(([value, text]) => html`<option value=${value}>${text}</option>`)}
      <//>
    </label>`;
}

/** Asks which of two times is meant, if `time` is in the hour that is repeated when daylight saving ends. */
export function RepeatedHour({ time, ...rest }) {
  const times = timesOf(time);
  const option = (at, round) => html`<option value=${round}>${round ? 'After' : 'Before'} the clock change, ${offsetName(at)}</option>`;
  return times.length > 1 && html`<select aria-label="Repeated hour" ...${rest}>${times.map(option)}</select>`;
}

/** Reads lines such as `name = value`. A line without `=` has the value null. @param {string} text @returns {[string, string | null][]} */
export function parsePairs(text) {
  const lines = text.split('\n').filter((line) => line.trim());
  return lines.map((line) => {
    const at = line.indexOf('=');
    return at < 0 ? [line.trim(), null] : [line.slice(0, at).trim(), line.slice(at + 1).trim()];
  });
}
