import { AlarmsInBrief, Notices, urgencyOf } from './alarms'
import { frame, head, order, row, watch, sendCommand } from './connection'
import { List, narrow, wide } from './list'
import type { PlantHead, UnitRow } from './model'
import { Act, Mark, Priority, Reserved, Sentence, Value } from './parts'
import { to } from './route'
import { clock, counted, shortName, since } from './text'

// These states are part of every run, so they are not emphasized.
const normal = ['Idle', 'Starting', 'Running', 'Completing', 'Complete']

export function Plant() {
  const plant = head.value as PlantHead
  const height = narrow.value ? 254 : wide.value ? 100 : 140
  return (
    <>
      <h1 class="hidden">Plant</h1>
      {!order.value.length && <p class="empty">This site has no Unit.</p>}
      <List keys={order.value} size={() => height} sight={watch} label="Units">
        {key => <Unit name={key} />}
      </List>
      {plant.alarms?.length ? (
        <section class={`panel ${urgencyOf(plant)}`}>
          <h2>Alarms that affect no Unit</h2>
          <AlarmsInBrief of={plant} label="Alarms that affect no Unit" />
        </section>
      ) : null}
      {plant.notices || plant.machines.alarms?.length ? (
        <section class="panel">
          <h2>Machines</h2>
          <AlarmsInBrief of={plant.machines} label="Alarms of machines" />
          {plant.notices && <Notices of={plant.notices} label="Notices" />}
        </section>
      ) : null}
    </>
  )
}

function Unit({ name }: { name: string }) {
  const unit = row<UnitRow>(name)?.value
  const shown = frame.value
  if (!unit || !shown) return null
  return (
    <div class={unit.priority ? `unit urgent${unit.priority}` : 'unit'}>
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
        {unit.manualUntil ? <b class="manual">MANUAL</b> : null}
        {unit.bypassed && <span class="flag">{unit.bypassed.length === 1 ? 'bypass' : `${unit.bypassed.length} bypasses`}</span>}
        {unit.unlocked && <span class="flag">unlocked</span>}
        {unit.returned && <span class="flag">{counted(unit.returned, 'ended alarm')}</span>}
      </span>
      <span class="values">
        {unit.values?.slice(0, narrow.value ? 3 : 4).map(tag => (
          <Value key={tag.name} tag={tag} old={Boolean(unit.old)} label={tag.label ?? shortName(tag)} />
        ))}
      </span>
      {(unit.what || unit.step || unit.manualUntil || unit.runParameters) && (
        <Reserved name="news">
          <Sentence subject={unit.subject} what={unit.what} todo={unit.todo} />
          {unit.others && <div>Also: {unit.others}.</div>}
          {unit.manualUntil ? (
            <div>
              Manual run until {clock(unit.manualUntil)}.{unit.tolerated && ` Tolerated interlocks: ${unit.tolerated.join(', ')}.`}
            </div>
          ) : null}
          {unit.step && (
            <div>
              {unit.step} {unit.awaited && <Value tag={unit.awaited} old={Boolean(unit.old)} />}
            </div>
          )}
          {unit.runParameters && <div class="dim">{unit.runParameters}</div>}
        </Reserved>
      )}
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
