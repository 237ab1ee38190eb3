// The restart of all Units held only by devices.
import { useSignal } from '@preact/signals'
import { Ask, Form } from './actions'
import { BypassWarnings } from './command'
import { act } from './connection'
import type { UnitRow } from './model'
import { Field } from './parts'
import { counted } from './text'

// RestartMany is the button. It counts only the Units that are ready. A single Unit has its own button.
export function RestartMany({ units }: { units: UnitRow[] }) {
  const ready = units.filter(unit => unit.recoverable && !unit.recoverable.blocker)
  const blocked = units.filter(unit => unit.recoverable?.blocker)
  if (ready.length < 2) return null
  return <Ask form={() => <Recovery key={Symbol()} units={ready} blocked={blocked} />}>Restart {ready.length} Units</Ask>
}

type Result = { text: string; failed?: boolean }

// Recovery keeps the Units as they were at the click. The page sends each RESTART, so no further Unit starts after the form has closed.
// The blocked Units are only listed.
function Recovery({ units, blocked }: { units: UnitRow[]; blocked: UnitRow[] }) {
  const reason = useSignal('')
  const results = useSignal(new Map<string, Result>())
  const show = (unit: string, result: Result) => (results.value = new Map(results.value).set(unit, result))
  const restart = async (isOpen: () => boolean) => {
    const failed = []
    for (const { name, recoverable } of units) {
      if (!isOpen()) return
      show(name, { text: 'Restarting…' })
      try {
        await act({ recover: { unit: name, hold: recoverable!.hold, reason: reason.value } })
        show(name, { text: 'Restarted.' })
      } catch (error) {
        show(name, { text: (error as Error).message, failed: true })
        failed.push(name)
      }
    }
    if (failed.length) throw new Error(`RESTART has not succeeded for ${failed.length} of ${units.length} Units.`)
  }
  const what = counted(units.length, 'Unit')
  // In a long list of Units, a warning would be out of sight.
  const warnings = units.flatMap(unit => unit.bypassWarnings?.map(warning => `${unit.name}: ${warning}`) ?? [])
  return (
    <Form verb={warnings.length ? 'Restart anyway' : 'Restart'} what={what} title={`Restart ${what}`} run={restart} once>
      <p>
        Only devices have held these Units. They start one after the other: <b>check the equipment first.</b> If you cancel, or open another
        page or form, no further Unit starts.
      </p>
      {warnings.length > 0 && <BypassWarnings of={warnings} />}
      <ol class="recovery" tabIndex={0} aria-label="Units to restart">
        {[...units, ...blocked].map(unit => (
          <Entry key={unit.name} unit={unit} result={results.value.get(unit.name)} />
        ))}
      </ol>
      {!results.value.size && <Field of={reason} label="Reason (optional)" />}
    </Form>
  )
}

const Entry = ({ unit: { name, recoverable, bypassed }, result }: { unit: UnitRow; result?: Result }) => (
  <li>
    <b>{name}</b> <span class="dim">{recoverable!.causes}</span>
    {bypassed && <div>Bypassed: {bypassed.join(', ')}.</div>}
    {recoverable!.blocker && <div>Stays held. Not ready – {recoverable!.blocker}</div>}
    {result && <div>{result.failed ? <b>{result.text}</b> : result.text}</div>}
  </li>
)
