import { type Signal, useSignal } from '@preact/signals'
import type { ComponentChildren } from 'preact'
import { outage } from './connection'
import type { Mark as MarkLetter, TagValue } from './model'
import { since } from './text'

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
// alarm has ended or is shelved.
export function Priority({ of, blinks, hollow }: { of: number; blinks?: boolean; hollow?: boolean }) {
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
          {of}
        </text>
      </svg>
    </span>
  )
}

// Reserved is a place for text that comes and goes. Its size is fixed, so nothing around it moves. Text that does not fit scrolls.
export const Reserved = ({ name, children }: { name: string; children: ComponentChildren }) => (
  <div class={`reserved ${name}`} tabIndex={0}>
    {children}
  </div>
)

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

// Value is a measured value. An old or bad one is hatched and has its age, so that it does not look current.
export function Value({ tag, old, label }: { tag: TagValue; old: boolean; label?: string }) {
  const stale = old || outage.value !== null || tag.quality !== undefined
  const age = tag.at
    ? `${since(tag.at)} old`
    : outage.value
      ? `${since(outage.value.since)} old`
      : tag.value === ''
        ? 'no value'
        : stale
          ? 'old'
          : ''
  const sign = tag.alarm ? <Priority of={tag.alarm} /> : null
  return (
    <span class={`value${stale ? ' hatched' : ''}`} title={tag.problem ?? tag.name}>
      <Gauge tag={tag} />
      <span>
        {label && <small>{label}</small>}
        <b>
          {tag.text || tag.value || '–'}
          {tag.unit && !tag.text && <> {tag.unit}</>}
        </b>
        {label && (
          <small class="condition">
            {sign}
            {[tag.outside, age].filter(part => part).join(', ')}
          </small>
        )}
      </span>
      {!label && sign}
    </span>
  )
}

// Gauge shows a value against its normal range, which is the grey band. Without one of the limits, the band has no end on that side.
// The second limits of an alarm are lines.
function Gauge({ tag }: { tag: TagValue }) {
  const value = Number(tag.value),
    low = tag.alarmLow ?? tag.alarmLowLow ?? tag.low,
    high = tag.alarmHigh ?? tag.alarmHighHigh ?? tag.high
  if ((low === undefined && high === undefined) || tag.value === '' || Number.isNaN(value)) return <span class="gauge absent" />
  const from = tag.alarmLowLow ?? low ?? high! - (Math.abs(high!) || 1),
    to = tag.alarmHighHigh ?? high ?? low! + (Math.abs(low!) || 1)
  const margin = (to - from) * 0.2
  // The pointer stays in the gauge.
  const place = (of: number) => `${100 * Math.min(0.93, Math.max(0.07, (to + margin - of) / (to - from + 2 * margin || 1)))}%`
  const band = { '--from': high === undefined ? '0%' : place(high), '--to': low === undefined ? '100%' : place(low) }
  return (
    <span class={tag.outside ? 'gauge outside' : 'gauge'} style={band} aria-hidden="true">
      {[tag.alarmLowLow, tag.alarmHighHigh].map(limit => limit !== undefined && <span style={{ top: place(limit) }} />)}
      <i style={{ top: place(value) }} />
    </span>
  )
}

// Field is a line of text that the user types.
export const Field = ({ of, label, most = 1024 }: { of: Signal<string>; label: string; most?: number }) => (
  <label>
    {label}
    <input
      type="text"
      maxLength={most}
      value={of.value}
      onInput={event => {
        of.value = event.currentTarget.value
      }}
    />
  </label>
)

const revealed = new WeakSet<Element>()

// reveal scrolls to details that begin below the screen, as on a telephone.
export function reveal(details: HTMLElement | null) {
  if (!details || revealed.has(details)) return
  revealed.add(details)
  if (details.getBoundingClientRect().top > innerHeight * 0.6) details.scrollIntoView()
}

// Act is a button that does something. It shows that it is busy, and then what went wrong.
export function Act({
  run,
  children,
  main,
  label,
}: {
  run: () => Promise<unknown>
  children: ComponentChildren
  main?: boolean
  label?: string
}) {
  const busy = useSignal(false)
  const click = async () => {
    if (busy.value) return
    busy.value = true
    problem.value = ''
    try {
      await run()
    } catch (error) {
      problem.value = (error as Error).message
    }
    busy.value = false
  }
  const problem = useSignal('')
  return (
    <span class="act">
      <button type="button" class={main ? 'main' : ''} aria-label={label} aria-busy={busy.value} onClick={click}>
        {children}
      </button>
      {problem.value && (
        <span class="problem" role="alert">
          {problem.value}
          <button
            type="button"
            class="plain"
            aria-label="Close"
            onClick={() => {
              problem.value = ''
            }}
          >
            ×
          </button>
        </span>
      )}
    </span>
  )
}
