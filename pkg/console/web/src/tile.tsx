import { Next } from './buttons'
import { frame, outage, row } from './connection'
import type { Layout } from './layout'
import type { UnitRow } from './model'
import { lookOf, Sentence, Sign, State } from './parts'
import { to } from './route'
import { clock, counted, isLengthy, since } from './text'
import { BriefValue, KeyValue, Value } from './value'

// Tile is a Unit in the plant. Each part has its own place, so an alarm moves nothing. A vacant tile shows only the name.
export function Tile({ name, layout: { size, values }, vacant }: { name: string; layout: Layout; vacant: boolean }) {
  const unit = row<UnitRow>(name)?.value
  if (!unit) return null
  const large = size === 'large'
  const small = size === 'small'
  // Dozens of buttons would hide the values. But without a connection, the page of the Unit may not open.
  const urgent = unit.notSafe || outage.value !== null
  const command = (!small || urgent) && unit.command
  return (
    <div class={`unit ${vacant ? 'vacant' : lookOf(unit)}`}>
      <span class={name.length > 30 ? 'name lengthy' : 'name'}>
        <a href={to(frame.value!.site, 'unit', name)} title={unit.description}>
          {name}
        </a>
        {large && <small class="dim">{unit.description}</small>}
      </span>
      <span class="signs">
        <Sign of={unit} />
      </span>
      <div class="values">
        {unit.values
          ?.slice(0, values)
          .map(tag =>
            small ? (
              <BriefValue key={tag.name} tag={tag} old={Boolean(unit.old)} />
            ) : (
              <KeyValue key={tag.name} unit={name} tag={tag} old={Boolean(unit.old)} trend={large} />
            ),
          )}
      </div>
      <div class="news">{large ? <News unit={unit} /> : <BriefNews unit={unit} />}</div>
      <span class="state">
        <State of={unit} />
        {large && !['Running', 'Idle', 'Monitoring'].includes(unit.state) && unit.since && (
          <small class="dim">for {since(unit.since)}</small>
        )}
      </span>
      <span class="do">{command && <Next unit={name} command={command} />}</span>
    </div>
  )
}

function News({ unit }: { unit: UnitRow }) {
  // A part of an instruction could mislead.
  const todo = isLengthy(unit.todo) ? 'Open the Unit to read the instruction.' : unit.todo
  return (
    <>
      {unit.notSafe && !unit.fromAlarm && <b>NOT SAFE</b>}
      {unit.onInIdle && !unit.fromAlarm && <b class="warning">{unit.onInIdle}</b>}
      {unit.fromAlarm ? <Sentence subject={unit.what} todo={todo} /> : <Doing unit={unit} />}
      <Flags unit={unit} />
    </>
  )
}

// BriefNews fits into three short lines.
function BriefNews({ unit }: { unit: UnitRow }) {
  const flag = !unit.notSafe && (unit.pendingStops || unit.bypassed) && <b>{unit.pendingStops ? 'Stop pending' : 'Bypass'}</b>
  if (unit.fromAlarm) {
    return (
      <>
        {flag}
        <Sentence subject={unit.what} />
      </>
    )
  }
  const stoppedBy = unit.subject && /^(Stopp|Abort)/.test(unit.state) && `${unit.subject} ${unit.what}`
  const problem = unit.notSafe ? 'NOT SAFE' : (unit.onInIdle ?? (unit.heldBy ? `Cause: ${unit.heldBy}` : stoppedBy))
  return (
    <>
      {unit.priority && flag}
      {problem && <b>{problem}</b>}
      {!unit.priority && <Flags unit={unit} />}
      {!problem && <span class="dim about">{unit.description}</span>}
    </>
  )
}

// Doing is why a Unit is held, what it does, or what it waits for.
const Doing = ({ unit }: { unit: UnitRow }) => (
  <div class={unit.heldBy || unit.subject ? '' : 'dim'}>
    <Sentence subject={unit.subject} what={unit.what} />
    {unit.manualUntil && (
      <div>
        Manual run until {clock(unit.manualUntil)}.{unit.tolerated && ` Tolerated interlocks: ${unit.tolerated.join(', ')}.`}
      </div>
    )}
    {unit.step && (
      <div>
        {unit.step} {unit.awaited && <Value tag={unit.awaited} old={Boolean(unit.old)} />}
      </div>
    )}
    {unit.runParameters}
  </div>
)

// Flags have a colour only if they report a problem that the sign of the tile does not show.
function Flags({ unit }: { unit: UnitRow }) {
  const problems = [
    unit.markText,
    unit.bypassed && (unit.bypassed.length === 1 ? 'bypass' : `${unit.bypassed.length} bypasses`),
    unit.pendingStops && 'stop pending',
  ]
  const notes = [
    unit.otherAlarms && counted(unit.otherAlarms, unit.fromAlarm ? 'more alarm' : 'alarm'),
    unit.unlocked && 'unlocked',
    unit.returned && counted(unit.returned, 'returned alarm'),
  ]
  return (
    <span class="flags">
      {problems.map(text => text && <span class="flag">{text}</span>)}
      {notes.map(text => text && <span class="flag quiet">{text}</span>)}
    </span>
  )
}
