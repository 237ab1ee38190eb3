import { AlarmsInBrief, Notices } from './alarms'
import { frame, head, order, row, watch, sendCommand } from './connection'
import { List, narrow, useSteady } from './list'
import type { PlantHead, UnitRow } from './model'
import { Act, Mark, Priority, Sentence, Value } from './parts'
import { to } from './route'
import { counted, since } from './text'

// These states are part of every run, so they are not emphasized.
const normal = ['Idle', 'Starting', 'Running', 'Completing', 'Complete']

export function Plant() {
  const keys = useSteady(order.value)
  const plant = head.value as PlantHead
  return (
    <>
      <h1 class="hidden">Plant</h1>
      <AlarmsInBrief of={plant} />
      {!keys.length && <p class="empty">This site has no Unit.</p>}
      <List keys={keys} size={size} sight={watch} label="Units, the most urgent first">
        {key => <Unit name={key} />}
      </List>
      {plant.notices && <Notices of={plant.notices} label="Notices" />}
    </>
  )
}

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
      <span class="signs">
        {unit.priority ? <Priority of={unit.priority} blinks={unit.unacknowledged} /> : unit.mark ? <Mark of={unit.mark} /> : null}
      </span>
      <span class="name">
        <a href={to(shown.site, 'unit', name)}>{name}</a>
        {unit.description && <small class="dim">{unit.description}</small>}
      </span>
      <span class="state">
        {normal.includes(unit.state) ? unit.state : <b>{unit.state}</b>}
        {unit.state !== 'Running' && unit.state !== 'Idle' && unit.since ? <small>for {since(unit.since)}</small> : null}
        {unit.bypassed && <span class="flag">{unit.bypassed.length === 1 ? 'bypass' : `${unit.bypassed.length} bypasses`}</span>}
        {unit.returned && <span class="flag">{counted(unit.returned, 'ended alarm')}</span>}
      </span>
      <Sentence
        subject={unit.subject}
        what={unit.what}
        todo={unit.todo}
        step={unit.cause ? `Cause: ${unit.cause} ${unit.step ?? ''}` : unit.step}
      />
      <span class="values">
        {unit.values?.slice(0, narrow.value ? 3 : 4).map(tag => (
          <Value key={tag.name} tag={tag} old={Boolean(unit.old)} label={tag.name.slice(tag.name.indexOf('/') + 1)} />
        ))}
      </span>
      <span class="do">{unit.command && <Next unit={unit} site={shown.site} />}</span>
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
