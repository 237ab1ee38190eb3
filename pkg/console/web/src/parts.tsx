import { type Signal, useSignal } from '@preact/signals'
import type { ComponentChildren } from 'preact'
import type { Mark as MarkLetter, UnitSummary } from './model'

const marks: Record<MarkLetter, string> = {
  F: 'Failure',
  C: 'Function check',
  S: 'Out of specification',
  M: 'Maintenance required',
  '?': 'Not measured',
}

// Each priority has its own shape. baseline is that of its number.
const shapes = [
  { points: '2,2 22,2 22,22 2,22', baseline: 17 },
  { points: '12,0 24,22 0,22', baseline: 19.5 },
  { points: '0,2 24,2 12,24', baseline: 14 },
]

// Priority is the sign of an alarm: a shape with its number. It blinks until an operator acknowledges the alarm, and is hollow if the
// alarm has returned to normal or is shelved.
export function Priority({ of, blinks, hollow, blank }: { of: number; blinks?: boolean; hollow?: boolean; blank?: boolean }) {
  const { points, baseline } = shapes[of - 1]
  return (
    <span
      class={`sign p${of}${blinks ? ' blinks' : hollow ? ' hollow' : ''}`}
      role="img"
      aria-label={`Priority ${of}${blinks ? ', unacknowledged' : ''}`}
    >
      <svg viewBox="0 0 24 24" aria-hidden="true">
        <polygon class="frame" points={points} />
        <polygon class="shape" points={points} />
        <text x="12" y={baseline}>
          {!blank && of}
        </text>
      </svg>
    </span>
  )
}

// A Unit that works has a solid sign, and one at rest has a ring. Between them, the ring is half full.
const stateSigns: Record<string, { ring?: boolean; path?: string }> = {
  Running: { path: 'M10 0a10 10 0 1 0 .01 0zM7.5 5.5l7 4.5l-7 4.5z' },
  Idle: { ring: true },
  Holding: { path: 'M3 2h5v16H3zM12 10h5v8h-5z' },
  Held: { path: 'M3 2h5v16H3zM12 2h5v16h-5z' },
  Complete: { ring: true, path: 'M5 10.5l1.3-1.3l2.2 2.2l5-5l1.3 1.3l-6.3 6.3z' },
  Stopped: { ring: true, path: 'M6.5 6.5h7v7h-7z' },
  Aborted: { ring: true, path: 'M7 5.5l3 3l3-3L14.5 7l-3 3l3 3l-1.5 1.5l-3-3l-3 3L5.5 13l3-3l-3-3z' },
  MANUAL: { path: 'M5 12V4h2.2v6H8V1.5h2.2V10h.8V2.5h2.2V10h.8V5h2.2v9q0 5-5.5 5q-3 0-5-2.5L1.5 11.5L3 10z' },
}
const changing = { ring: true, path: 'M10 1a9 9 0 0 0 0 18z' }

type WithState = Pick<UnitSummary, 'state' | 'manualUntil'>
export const stateWord = (of: WithState) => (of.manualUntil ? 'MANUAL' : of.state)

// lookOf returns the classes that give the box of a Unit its ground and frame.
export function lookOf(unit: UnitSummary) {
  if (unit.notSafe) return 'unsafe'
  const lost = unit.mark === 'F' || unit.mark === '?'
  return `is-${stateWord(unit)}${unit.priority ? ` urgent${unit.priority}` : ''}${lost ? ' lost' : ''}`
}

// Sign is the sign of the most urgent alarm of a Unit, else that of its devices.
export const Sign = ({ of }: { of: UnitSummary }) =>
  of.priority ? <Priority of={of.priority} blinks={of.unacknowledged} /> : of.mark ? <Mark of={of.mark} /> : null

// State is the state of a Unit, as a sign and a word.
export function State({ of }: { of: WithState }) {
  const word = stateWord(of)
  const { ring, path } = stateSigns[word] ?? changing
  return (
    <span class="unit-state">
      <svg viewBox="0 0 20 20" aria-hidden="true">
        {ring && <circle cx="10" cy="10" r="9" />}
        <path d={path} />
      </svg>
      <b>{word}</b>
    </span>
  )
}

// Mark is the sign of a device after NAMUR NE 107: each letter has its own shape.
export const Mark = ({ of }: { of: MarkLetter }) => (
  <span class={`mark m${of === '?' ? 'U' : of}`} role="img" aria-label={marks[of]}>
    <b>{of}</b>
  </span>
)

export const Sentence = ({ subject, what, todo }: { subject?: string; what?: string; todo?: string }) => (
  <span class="sentence">
    <span>
      {subject && <b>{subject} </b>}
      {what}
    </span>
    {todo && <span class="todo"> {todo}</span>}
  </span>
)

// Cause is a short sentence about a problem. It opens to show the details.
export function Cause({ what, details }: { what: string; details: (string | undefined)[] }) {
  const known = details.filter(part => part)
  if (!known.length) return <span class="cause">{what}</span>
  return (
    <details class="cause">
      <summary>{what}</summary>
      {known.map(part => (
        <small>{part}</small>
      ))}
    </details>
  )
}

type TextProps = { label: string; most?: number }

// TextField is a line of text that the user types.
export const TextField = ({ value, set, label, most = 1024 }: TextProps & { value: string; set: (text: string) => void }) => (
  <label>
    {label}
    <input type="text" maxLength={most} value={value} onInput={event => set(event.currentTarget.value)} />
  </label>
)

// Field is a TextField for a signal.
export const Field = ({ of, ...text }: TextProps & { of: Signal<string> }) => (
  <TextField {...text} value={of.value} set={typed => (of.value = typed)} />
)

type ChoiceProps = { group?: string; checked: boolean; choose: (checked: boolean) => void; children: ComponentChildren }

// Choice is a checkbox, or a radio button of a group.
export const Choice = ({ group, checked, choose, children }: ChoiceProps) => (
  <label>
    <input type={group ? 'radio' : 'checkbox'} name={group} checked={checked} onChange={event => choose(event.currentTarget.checked)} />
    <span> {children}</span>
  </label>
)

export const Search = ({ of, label, hint = 'Search' }: { of: Signal<string>; label: string; hint?: string }) => (
  <input type="search" aria-label={label} placeholder={hint} value={of} onInput={event => (of.value = event.currentTarget.value)} />
)

const revealed = new WeakSet<Element>()

// reveal scrolls to details that begin above the screen or low on it.
export function reveal(details: HTMLElement | null) {
  if (!details || revealed.has(details)) return
  revealed.add(details)
  const { top } = details.getBoundingClientRect()
  if (top >= 60 && top <= innerHeight * 0.6) return
  // Take the focus from the row, because the browser would scroll back to it.
  details.tabIndex = -1
  details.focus({ preventScroll: true })
  details.scrollIntoView()
}

// Problem shows a wrong entry or a failed read, until the user closes it. It never shows the outcome of an action.
export const Problem = ({ of }: { of: Signal<string> }) =>
  of.value ? (
    <span class="problem" role="alert">
      <span>{of.value}</span>
      <button type="button" class="plain" aria-label="Close the message" onClick={() => (of.value = '')}>
        ×
      </button>
    </span>
  ) : null

export type Look = { label?: string } & Partial<Record<'main' | 'pressed' | 'disabled' | 'submits', boolean>>
type ButtonProps = Look & { busy: boolean; click: () => void; problem?: Signal<string>; children: ComponentChildren }

export const Button = ({ click, busy, problem, children, main, label, pressed, disabled, submits }: ButtonProps) => (
  <span class="act">
    <button
      type={submits ? 'submit' : 'button'}
      class={main ? 'main' : ''}
      disabled={disabled}
      aria-pressed={pressed}
      aria-label={label}
      aria-busy={busy}
      onClick={click}
    >
      {children}
    </button>
    {problem && <Problem of={problem} />}
  </span>
)

// Task is a button for work that changes nothing in the cluster. It ignores clicks while it is busy.
export function Task({ run, ...look }: Look & { run: () => Promise<unknown>; children: ComponentChildren }) {
  const busy = useSignal(false)
  const problem = useSignal('')
  const click = async () => {
    if (busy.value) return
    busy.value = true
    problem.value = ''
    await run().catch((error: Error) => (problem.value = error.message))
    busy.value = false
  }
  return <Button {...look} busy={busy.value} problem={problem} click={click} />
}

// Copy is a button that copies a text.
export function Copy({ text }: { text: string }) {
  const copied = useSignal('')
  const copy = async () => {
    await navigator.clipboard.writeText(text)
    copied.value = text
  }
  return <Task run={copy}>{copied.value === text ? 'Copied' : 'Copy'}</Task>
}

// Command is a command for a terminal.
export const Command = ({ text }: { text: string }) => (
  <div class="copy">
    <code>{text}</code>
    <Copy text={text} />
  </div>
)
