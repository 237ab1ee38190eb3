import { useEffect } from 'preact/hooks'
import { AlarmsInBrief, Notices, onlyAbnormal, search } from './alarms'
import { Hold } from './buttons'
import { frame, head, order, row, watch } from './connection'
import { Contained } from './contained'
import { byPlace, layoutOf, rowsOf } from './layout'
import { List, screen, useStableOrder } from './list'
import type { PlantHead, UnitRow } from './model'
import { Choice, Search, State, stateWord } from './parts'
import { RestartMany } from './recovery'
import { to } from './route'
import { counted } from './text'
import { Tile } from './tile'

// around is the space in pixels that the header, the banner, the counts and the margins take from the tiles.
const around = { width: 40, height: 176 }

export function Plant() {
  const plant = head.value as PlantHead
  const units = order.value.map(name => row<UnitRow>(name)!.value).sort(byPlace)
  // A forgotten search must not hide Units later.
  useEffect(() => () => void (search.value = ''), [])
  return (
    <>
      <div class="overview">
        <h1>{counted(units.length, 'Unit')}</h1>
        <Contained>
          <States of={units} plant={plant} />
        </Contained>
        <Choice checked={onlyAbnormal.value} choose={checked => (onlyAbnormal.value = checked)}>
          Only abnormal
        </Choice>
        <Search of={search} label="Search Units" />
      </div>
      {units.length ? <Tiles units={units} /> : <p class="empty">{plant.empty}</p>}
      {plant.valuesProblem && <p class="warning">Some tiles get no values. {plant.valuesProblem}</p>}
      {plant.alarms?.length ? (
        <section class={plant.alarms[0].returned ? 'panel' : `panel urgent${plant.alarms[0].priority}`}>
          <h2>Alarms that affect no Unit</h2>
          <Contained>
            <AlarmsInBrief of={plant} label="Alarms that affect no Unit" />
          </Contained>
        </section>
      ) : null}
      {plant.notices && (
        <section class="panel">
          <h2>Machines</h2>
          <Contained>
            <Notices of={plant.notices} label="Notices" />
          </Contained>
        </section>
      )}
    </>
  )
}

// States counts the Units in each state, the failed devices, and the notices below the tiles. The usual states keep their places.
function States({ of, plant: { failedDevices, notices, valuesProblem } }: { of: UnitRow[]; plant: PlantHead }) {
  const { site } = frame.value!
  const byState = Map.groupBy(of, stateWord)
  const unsafe = of.filter(unit => unit.notSafe).length
  return (
    <p class="states" tabIndex={0}>
      {[...new Set(['Running', 'Idle', 'Held', ...[...byState.keys()].sort()])].map(state => (
        <span key={state} class={byState.has(state) ? '' : 'none'}>
          <State of={{ state }} /> {byState.get(state)?.length ?? 0}
        </span>
      ))}
      <RestartMany units={of} />
      {unsafe > 0 && <b class="unsafe">NOT SAFE {unsafe}</b>}
      {failedDevices && (
        <a class="failed-devices" href={to(site, 'devices')}>
          {counted(failedDevices, 'failed device')}
        </a>
      )}
      {notices && <a href={to(site, 'machines')}>{counted(notices.length, 'notice')}</a>}
      {valuesProblem && <span class="flag">values missing</span>}
    </p>
  )
}

// Tiles draws the Units. If all fit on the screen, a filter only empties the other tiles, so that each Unit stays in its place.
function Tiles({ units }: { units: UnitRow[] }) {
  const layout = layoutOf(units, screen.value.width - around.width, screen.value.height - around.height)
  const text = search.value.trim().toLowerCase()
  const matches = (unit: UnitRow) => [unit.name, unit.description, unit.area, stateWord(unit)].join(' ').toLowerCase().includes(text)
  const found = units
    .filter(unit => unit.abnormal || !onlyAbnormal.value)
    .filter(unit => unit.notSafe || matches(unit))
    .map(unit => unit.name)
  const shown = new Set(useStableOrder(found, order.value))
  const packed = !layout.fits && (text !== '' || onlyAbnormal.value)
  const rows = packed
    ? rowsOf(
        [...shown].map(name => row<UnitRow>(name)!.value),
        layout.columns,
        false,
      )
    : layout.rows
  const byKey = new Map(rows.map(stretches => [stretches.flatMap(stretch => stretch.names).join(' '), stretches]))
  const read = (keys: string[]) => watch(keys.flatMap(key => key.split(' ')))
  const hasAreas = Boolean(units[0].area)
  return (
    <div class={`tiles ${layout.size}`} style={{ '--columns': layout.columns, '--values': layout.values }}>
      <List key={layout.size} keys={[...byKey.keys()]} size={() => layout.rowHeight} label="Units" sight={read}>
        {key =>
          byKey.get(key)!.map(({ area, names, continues }) => (
            <div key={area} class="area" style={{ gridColumn: `span ${names.length}` }}>
              {hasAreas && !continues && (
                <h2 title={area}>
                  <span>{area || 'Other'}</span>
                </h2>
              )}
              {names.map(name => (
                <Contained key={name} instead={<Hold unit={name} label={`HOLD ${name}`} />}>
                  <Tile name={name} layout={layout} vacant={!shown.has(name)} />
                </Contained>
              ))}
            </div>
          ))
        }
      </List>
      {!rows.length && <p class="empty">No Unit matches.</p>}
    </div>
  )
}
