// What the page of a Unit shows of the journal.
import { frame, now } from './connection'
import { xOf } from './curve'
import { JournalState } from './journal'
import { narrow } from './list'
import type { History } from './model'
import { Priority } from './parts'
import { toJournal } from './route'
import { age, clock } from './text'
import { timeMarks } from './trend'
import { minute } from './trends'

// Timeline shows the states of a Unit over time, and how long each one has lasted.
export function Timeline({ of }: { of: History }) {
  const axis = { start: Math.min(of.start, now.value - minute), end: now.value }
  const spans = [...(of.states ?? []), ...(of.gaps ?? [])].map(({ state = 'Gap', from, to = axis.end }) => ({
    state,
    from: Math.min(from, axis.end),
    to: Math.min(to, axis.end),
  }))
  const totals = new Map<string, { count: number; time: number }>()
  for (const { state, from, to } of spans) {
    const { count, time } = totals.get(state) ?? { count: 0, time: 0 }
    totals.set(state, { count: count + 1, time: time + to - from })
  }
  return (
    <section class="panel">
      <h2>States since {clock(axis.start)}</h2>
      {of.problem && <p class="warning">States may be missing. {of.problem}</p>}
      <div class="timeline">
        <ol aria-label="States, the oldest first">
          {spans.map(({ state, from, to }) => {
            const text = `${state} from ${clock(from)} for ${age(to - from)}`
            return (
              <li class={state} title={text} aria-label={text} style={{ left: `${xOf(axis, from)}%`, right: `${100 - xOf(axis, to)}%` }}>
                <span>{state}</span>
              </li>
            )
          })}
        </ol>
        {timeMarks(axis, narrow.value ? 3 : 5)
          .filter(({ time }) => Math.abs(xOf(axis, time) - 50) < 47)
          .map(({ time, label }) => (
            <span key={time} class="time-mark" style={{ left: `${xOf(axis, time)}%` }}>
              {label}
            </span>
          ))}
      </div>
      <ul class="totals dim">
        {[...totals].map(([state, { count, time }]) => (
          <li key={state}>
            <i class={state} />
            {state === 'Gap' ? 'Journal gap' : state} {count > 1 && `${count} times, `}
            {age(time)}
          </li>
        ))}
      </ul>
    </section>
  )
}

// Recent shows the newest records of a Unit, without the many steps.
export const Recent = ({ of, unit }: { of: History; unit: string }) => (
  <section class="panel">
    <div class="line wraps">
      <h2>History</h2>
      <span class="space" />
      <a href={toJournal(frame.value!.site, { unit })}>All records</a>
    </div>
    <JournalState of={of} empty={!of.entries} />
    <ol class="history">
      {of.entries
        ?.filter(entry => !entry.routine)
        .slice(0, 10)
        .map(entry => (
          <li key={entry.number} class={entry.type}>
            <time>{clock(entry.at)}</time>
            <span>
              {entry.priority && <Priority of={entry.priority} hollow />}
              {entry.text}
              <small>{entry.userLabel}</small>
            </span>
          </li>
        ))}
    </ol>
  </section>
)
