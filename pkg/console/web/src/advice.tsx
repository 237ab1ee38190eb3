// The next steps of a Unit. The server decides them.
import { Next } from './buttons'
import type { AdvisedStep, AllowedCommand, UnitHead } from './model'
import { OverrideButton } from './overrides'
import { route, to } from './route'

type Props = { unit: UnitHead; site: string }

// withoutAdvice returns the alarms of a Unit without the instructions that NextSteps shows.
export function withoutAdvice({ alarms, moreAlarms, advice }: UnitHead) {
  const steps = advice?.steps.map(step => step.text).join(' ')
  return { moreAlarms, alarms: alarms?.map(alarm => (alarm.instruction === steps ? { ...alarm, instruction: '' } : alarm)) }
}

export function NextSteps({ unit, site }: Props) {
  const { advice } = unit
  if (!advice) return null
  // These commands have no button in the title.
  const advised = [...advice.steps, advice.fallback].map(step => step?.command)
  const isRare = ({ label, blocked, overridable }: AllowedCommand) => (blocked ? overridable && unit.override : label === 'MANUAL RESET')
  const rare = unit.commands?.filter(command => isRare(command) && !advised.includes(command.label)) ?? []
  const reviewing = unit.commands?.some(command => command.label === route.value.command)
  return (
    <div class="advice">
      <h2>Next steps</h2>
      <ol>
        {advice.steps.map(step => (
          <li key={step.text}>
            <Step of={step} unit={unit} site={site} main={!reviewing} />
          </li>
        ))}
      </ol>
      {(advice.fallback || rare.length > 0) && (
        <details>
          <summary>Last resort</summary>
          {advice.fallback && <Step of={advice.fallback} unit={unit} site={site} />}
          {rare.map(({ label, blocked }) => (
            <p key={label}>
              <a href={to(site, 'unit', unit.name, label)}>{blocked ? `${label} with override` : label}…</a>
            </p>
          ))}
        </details>
      )}
    </div>
  )
}

const Step = ({ of, unit, site, main }: Props & { of: AdvisedStep; main?: boolean }) => (
  <p>
    {of.text} {of.command && <Next unit={unit.name} command={of.command} main={main} />}
    {of.bypass && unit.mayBeginOverride && <OverrideButton name={unit.name} type="Bypass" subject={of.bypass} step="begin" />}
    {of.device && <a href={to(site, 'devices', of.device)}>Open {of.device}</a>}
  </p>
)
