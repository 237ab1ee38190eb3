import { signal } from '@preact/signals'
import { frame, head, order, row, watch, sendCommand } from './connection'
import { List, narrow } from './list'
import type { Alarm, UnitRow } from './model'
import { Act, Mark, Priority, Sentence, Value } from './parts'
import { addressOf, to } from './route'
import { since } from './text'

// While the pointer is on a button, the rows keep their places. Otherwise a click could reach the Unit that has just moved there.
const pointed = signal(false)
let steady: string[] = []

// These states are part of every run, so they are not emphasized.
const normal = ['Idle', 'Starting', 'Running', 'Completing', 'Complete']

export function Plant() {
  const keys = order.value
  const same = steady.length === keys.length && pointed.value && steady.every(key => row(key))
  if (!same) steady = keys
  const others = (head.value as Alarm[] | null) ?? []
  return (
    <>
      <h1 class="hidden">Plant</h1>
      <Notices of={others.filter(alarm => alarm.priority < 3)} />
      {!keys.length && <p class="empty">This site has no Unit.</p>}
      <List keys={steady} size={size} sight={watch} label="Units, the most urgent first">
        {key => <Unit name={key} />}
      </List>
      <Notices of={others.filter(alarm => alarm.priority === 3)} />
    </>
  )
}

// Notices are alarms that affect no Unit, such as machines that wait for approval.
const Notices = ({ of }: { of: Alarm[] }) =>
  of.length === 0 ? null : (
    <ul class="notices" aria-label="Other alarms">
      {of.map(alarm => (
        <li key={`${alarm.subject} ${alarm.what}`}>
          <Priority of={alarm.priority} />
          <Sentence subject={alarm.subject} what={alarm.what} todo={alarm.todo} />
          <span class="space" />
          <a class="button" href={addressOf(frame.value!.site, alarm.link)} aria-label={`Show ${alarm.subject}`}>
            Show
          </a>
        </li>
      ))}
    </ul>
  )

// size returns the height of a row: a Unit with an alarm has more text.
function size(key: string) {
  const unit = row<UnitRow>(key)?.value
  if (narrow.value) return unit?.priority ? 196 : unit?.what || unit?.step ? 160 : 132
  return !unit?.priority ? 64 : unit.priority < 3 ? 124 : 92
}

function Unit({ name }: { name: string }) {
  const unit = row<UnitRow>(name)?.value
  const shown = frame.value
  if (!unit || !shown) return null
  const urgent = unit.priority && unit.priority < 3 ? ` urgent${unit.priority}` : ''
  return (
    <div class={`unit${urgent}`}>
      <span class="signs">{unit.priority ? <Priority of={unit.priority} /> : unit.mark ? <Mark of={unit.mark} /> : null}</span>
      <a class="name" href={to(shown.site, 'unit', name)}>
        {name}
      </a>
      <span class="state">
        {normal.includes(unit.state) ? unit.state : <b>{unit.state}</b>}
        {unit.state !== 'Running' && unit.state !== 'Idle' && unit.since ? <small>for {since(unit.since)}</small> : null}
        {unit.bypassed && <span class="flag">{unit.bypassed.length === 1 ? 'bypass' : `${unit.bypassed.length} bypasses`}</span>}
      </span>
      <Sentence subject={unit.subject} what={unit.what} todo={unit.todo} step={unit.step} />
      <span class="values">
        {unit.values?.slice(0, narrow.value ? 3 : 4).map(tag => (
          <Value key={tag.name} tag={tag} old={Boolean(unit.old)} label={tag.name.slice(tag.name.indexOf('/') + 1)} />
        ))}
      </span>
      <span
        class="do"
        onPointerEnter={() => {
          pointed.value = true
        }}
        onPointerLeave={() => {
          pointed.value = false
        }}
      >
        {unit.command && <Next unit={unit} site={shown.site} />}
      </span>
    </div>
  )
}

// Next is the command that the user would send next. HOLD is sent at once. The others first show what they do.
function Next({ unit, site }: { unit: UnitRow; site: string }) {
  if (unit.command === 'HOLD') {
    return (
      <Act main label={`HOLD ${unit.name}`} run={() => sendCommand({ unit: unit.name, name: 'HOLD' })}>
        HOLD
      </Act>
    )
  }
  return (
    <a class="button" aria-label={`${unit.command} ${unit.name}`} href={to(site, 'unit', unit.name, unit.command)}>
      {unit.command}
    </a>
  )
}
