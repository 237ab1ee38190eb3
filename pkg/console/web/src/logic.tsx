import { row } from './connection'
import type { Interlock, SafeState, Sequence, Step, TagValue, UnitHead } from './model'
import { ActiveOverrides, OverrideButton } from './overrides'
import { Reserved, Value } from './parts'
import { since } from './text'

// Live is the present value of a tag of the Unit.
function Live({ name, unit }: { name: string; unit: UnitHead }) {
  const tag = row<TagValue>(name)?.value
  return tag ? <Value tag={tag} old={!unit.tagsCurrent} /> : <span class="dim">no value</span>
}

// Progress shows all steps of a sequence, and marks the step that runs or has failed.
export function Progress({ of, unit }: { of: Sequence; unit: UnitHead }) {
  const state = (number: number) => (number < of.current ? 'done' : number > of.current ? '' : of.failed ? 'failed' : since(of.since))
  return (
    <div>
      <h2>
        The {of.name} sequence {of.failed ? 'has failed' : 'runs'}
        {of.current > 0 && of.steps && `: step ${of.current} of ${of.steps.length}`}
      </h2>
      {!of.steps && unit.step && <p>{unit.step}</p>}
      <ol class="sequence">
        {of.steps?.map((step, i) => (
          <li key={i} aria-current={i + 1 === of.current ? 'step' : undefined}>
            <span>{i + 1}</span>
            <span>{step.text}</span>
            <span>{i + 1 === of.current && step.awaits && <Live name={step.awaits} unit={unit} />}</span>
            <span>{state(i + 1)}</span>
          </li>
        ))}
      </ol>
    </div>
  )
}

// Planned shows the steps that a command will execute.
export const Planned = ({ command, steps }: { command: string; steps: Step[] }) => (
  <>
    <h3>{command} executes these steps</h3>
    <ol class="sequence">
      {steps.map((step, i) => (
        <li key={i}>
          <span>{i + 1}</span>
          <span>{step.text}</span>
        </li>
      ))}
    </ol>
  </>
)

export const Interlocks = ({ of, unit }: { of: Interlock[]; unit: UnitHead }) => (
  <section class="panel">
    <h2>Interlocks</h2>
    <ul class="conditions">
      {of.map(interlock => (
        <li key={interlock.name}>
          <span>
            <b>{interlock.name}</b> <span class={interlock.state === 'tripped' ? 'flag tripped' : 'dim'}>{interlock.state}</span>{' '}
            {interlock.bypassed && <span class="flag">bypassed</span>}
            {interlock.tolerated && <span class="flag">tolerated</span>}
            <small class="dim">
              Trips if {interlock.condition}
              {interlock.onlyAutomatic ? ', only in automatic runs' : interlock.onlyRunning && ', only while the Unit runs'}.
            </small>
            {interlock.allows && interlock.state === 'tripped' && <small>A manual run can switch on only: {interlock.allows}.</small>}
            {unit.mayBeginOverride && <OverrideButton name={unit.name} type="Bypass" subject={interlock.name} step="begin" />}
          </span>
          <Live name={interlock.tag} unit={unit} />
        </li>
      ))}
    </ul>
  </section>
)

export const TimedOverrides = ({ unit }: { unit: UnitHead }) =>
  unit.timedOverrides || unit.mayBeginOverride ? (
    <section class="panel">
      <h2>Timed overrides</h2>
      {unit.mayBeginOverride && <OverrideButton name={unit.name} type="Unlock" step="begin" />}
      <ActiveOverrides of={unit} />
    </section>
  ) : null

// Parameters shows the parameters of the run, or without a run their defaults.
export const Parameters = ({ unit }: { unit: UnitHead }) =>
  unit.parameters ? (
    <section class="panel">
      <h2>Parameters</h2>
      <ul class="conditions">
        {unit.parameters.map(parameter => (
          <li key={parameter.name}>
            <span>
              {parameter.description ?? parameter.name} <small class="dim">{unit.run ? 'in this run' : 'default'}</small>
            </span>
            <b>
              {parameter.value} {parameter.unit}
            </b>
          </li>
        ))}
      </ul>
    </section>
  ) : null

export const Completion = ({ unit }: { unit: UnitHead }) =>
  unit.completion ? (
    <section class="panel">
      <h2>End of the run</h2>
      <ul class="conditions">
        <li>
          <span>When {unit.completion.condition}.</span>
          <Live name={unit.completion.tag} unit={unit} />
        </li>
      </ul>
    </section>
  ) : null

// Safety shows whether the equipment is safe, and the conditions by which it shows that.
export const Safety = ({ of, unit }: { of: SafeState; unit: UnitHead }) => (
  <section class="panel">
    <h2>Safe state {of.label && <span class={of.urgent ? 'flag tripped' : of.open ? 'flag' : 'dim'}>{of.label}</span>}</h2>
    {of.when && (
      <ul class="conditions">
        {of.when.map((part, i) => (
          <li key={i}>
            <span>
              {i === 0 ? 'Safe when' : 'and'} {part.condition}
            </span>
            <Live name={part.tag} unit={unit} />
          </li>
        ))}
      </ul>
    )}
    <Reserved name="safety">
      {of.message && <div class={of.open ? 'todo' : ''}>{of.message}</div>}
      {of.within && <div class="dim">The equipment has {of.within} to stop.</div>}
    </Reserved>
  </section>
)
