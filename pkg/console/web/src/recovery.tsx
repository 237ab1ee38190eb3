// The restart of all Units held only by devices.
import { useSignal } from '@preact/signals'
import type { Submit } from './attempt'
import { BypassWarnings } from './command'
import { Ask, Form } from './form'
import { type Life, outcomeOf } from './life'
import type { UnitRow } from './model'
import { Field } from './parts'
import { counted } from './text'

// RestartMany is the button. It counts only the Units that are ready. A single Unit has its own button.
export function RestartMany({ units }: { units: UnitRow[] }) {
  const ready = units.filter(unit => unit.recoverable && !unit.recoverable.blocker)
  const blocked = units.filter(unit => unit.recoverable?.blocker)
  if (ready.length < 2) return null
  return <Ask form={() => <Recovery units={ready} blocked={blocked} />}>Restart {ready.length} Units</Ask>
}

// Recovery keeps the Units as they were at the click. The page sends each RESTART, so no further Unit starts after the form has closed.
// The blocked Units are only listed.
function Recovery({ units, blocked }: { units: UnitRow[]; blocked: UnitRow[] }) {
  const reason = useSignal('')
  const restarts = useSignal(new Map<string, Life>())
  const restart: Submit = async (send, isOpen) => {
    for (const { name, recoverable } of units) {
      if (!isOpen()) return
      const life = send(`RESTART ${name}`, { recover: { unit: name, hold: recoverable!.hold, reason: reason.value } })
      restarts.value = new Map(restarts.value).set(name, life)
      await life.replied
    }
    const failed = [...restarts.value.values()].filter(life => outcomeOf(life) !== 'done')
    if (failed.length) throw new Error(`RESTART has not succeeded for ${failed.length} of ${units.length} Units.`)
  }
  // In a long list of Units, a warning would be out of sight.
  const warnings = units.flatMap(unit => unit.bypassWarnings?.map(warning => `${unit.name}: ${warning}`) ?? [])
  return (
    <Form verb={warnings.length ? 'Restart anyway' : 'Restart'} title={`Restart ${counted(units.length, 'Unit')}`} submit={restart} once>
      <p>
        Only devices have held these Units. They start one after the other: <b>check the equipment first.</b> If you cancel, or open another
        page or form, no further Unit starts.
      </p>
      {warnings.length > 0 && <BypassWarnings of={warnings} />}
      <ol class="recovery" tabIndex={0} aria-label="Units to restart">
        {[...units, ...blocked].map(unit => (
          <Entry key={unit.name} unit={unit} life={restarts.value.get(unit.name)} />
        ))}
      </ol>
      {!restarts.value.size && <Field of={reason} label="Reason (optional)" />}
    </Form>
  )
}

const Entry = ({ unit: { name, recoverable, bypassed }, life }: { unit: UnitRow; life?: Life }) => (
  <li>
    <b>{name}</b> <span class="dim">{recoverable!.causes}</span>
    {bypassed && <div>Bypassed: {bypassed.join(', ')}.</div>}
    {recoverable!.blocker && <div>Stays held. Not ready – {recoverable!.blocker}</div>}
    {life && <div>RESTART: {outcomeOf(life)}.</div>}
  </li>
)
