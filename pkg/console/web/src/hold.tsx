// HOLD is sent at once. Its failure outlasts its button, which goes when the layout, the banner or the page changes.
import { type Signal, signal } from '@preact/signals'
import { useEffect } from 'preact/hooks'
import { head, row, sendCommand } from './connection'
import type { UnitSummary } from './model'
import { Act, Failure, useFailure } from './parts'

// failures has the failure of the last HOLD of each Unit.
const failures = signal(new Map<string, Signal<Error | null>>())

export function Hold({ unit, main, label }: { unit: string; main?: boolean; label?: string }) {
  const failure = useFailure()
  const send = () => {
    failures.value = new Map(failures.value).set(unit, failure)
    return sendCommand({ unit, name: 'HOLD' })
  }
  return (
    <Act main={main} label={label} reportTo={failure} run={send}>
      HOLD
    </Act>
  )
}

export const FailedHolds = () => (
  <div class="failed-holds">{[...failures.value].map(([unit, of]) => of.value && <FailedHold key={unit} unit={unit} of={of} />)}</div>
)

// FailedHold ends when the page shows that the Unit has stopped.
function FailedHold({ unit, of }: { unit: string; of: Signal<Error | null> }) {
  const shown = [row<UnitSummary>(unit)?.value, head.value as UnitSummary | null].find(summary => summary?.name === unit)
  const stopped = shown && !shown.notSafe && /^(Hold|Held|Stopp|Abort)/.test(shown.state)
  useEffect(() => void (stopped && (of.value = null)), [stopped])
  return <Failure of={of} about={`${unit}: `} />
}
