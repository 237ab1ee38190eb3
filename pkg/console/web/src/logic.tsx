import { row } from './connection'
import type { Interlock, SafeState, Sequence, Step, TagValue, UnitHead } from './model'
import { OverrideButton } from './overrides'
import { since } from './text'
import { Reading, Value } from './value'

// Live is the present value of a tag of the Unit.
function Live({ name, unit }: { name: string; unit: UnitHead }) {
  const tag = row<TagValue>(name)?.value
  return tag ? <Value tag={tag} old={!unit.tagsCurrent} /> : <span class="dim">no value</span>
}

// About is a text about a tag, with the tag's description below it. That can be any text, so it is never part of a sentence.
const About = ({ tag = '', text }: { tag?: string; text: string }) => (
  <span>
    {text}
    <small class="dim">{row<TagValue>(tag)?.value.description}</small>
  </span>
)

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
            <About tag={step.writes ?? step.awaits} text={step.text} />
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
          <About tag={step.writes ?? step.awaits} text={step.text} />
        </li>
      ))}
    </ol>
  </>
)

// Rules shows what holds the Unit, what ends its run, and what shows that it is safe.
export function Rules({ unit }: { unit: UnitHead }) {
  const { interlocks, parameters, completion, safeState } = unit
  if (!interlocks && !parameters && !completion && !safeState?.when) return null
  return (
    <section class="panel rules">
      {interlocks && <Interlocks of={interlocks} unit={unit} />}
      {(parameters || completion) && (
        <div>
          <h2>Run</h2>
          <ul class="conditions">
            {parameters?.map(parameter => (
              <li key={parameter.name}>
                <span>
                  Parameter {parameter.name} <small class="dim">{parameter.description}</small>
                </span>
                <span class="value">
                  <Reading
                    text={String(parameter.value)}
                    unit={[parameter.unit, !unit.run && '(default)'].filter(part => part).join(' ')}
                  />
                </span>
              </li>
            ))}
            {completion && (
              <li>
                <About tag={completion.tag} text={`Ends when ${completion.condition}`} />
                <Live name={completion.tag} unit={unit} />
              </li>
            )}
          </ul>
        </div>
      )}
      {safeState?.when && <Safety of={safeState} unit={unit} />}
    </section>
  )
}

const Interlocks = ({ of, unit }: { of: Interlock[]; unit: UnitHead }) => (
  <div>
    <h2>Interlocks</h2>
    <ul class="conditions">
      {of.map(({ name, tag, condition, state, bypassed, tolerated, onlyAutomatic, onlyRunning }) => (
        <li key={name}>
          <span class="line">
            <b>{name}</b>
            <span class={['tripped', 'bad quality', 'caused the hold'].includes(state) ? 'flag' : 'dim'}>
              {tolerated ? 'tolerated' : state}
            </span>
            {bypassed && <span class="flag">bypassed</span>}
            <span class="space" />
            {unit.mayBeginOverride && <OverrideButton name={unit.name} type="Bypass" subject={name} step="begin" />}
          </span>
          <About
            tag={tag}
            text={`Trips if ${condition}${onlyAutomatic ? ', only in automatic runs' : onlyRunning ? ', only while the Unit runs' : ''}`}
          />
          <Live name={tag} unit={unit} />
        </li>
      ))}
    </ul>
  </div>
)

const Safety = ({ of, unit }: { of: SafeState; unit: UnitHead }) => (
  <div>
    <h2>
      Safe state <span class="dim">within {of.within}</span>
    </h2>
    <ul class="conditions">
      {of.when?.map((part, i) => (
        <li key={i}>
          {(unit.mayBeginOverride || unit.bypassed?.includes(part.tag)) && (
            <span class="line">
              <b>{part.tag}</b>
              {unit.bypassed?.includes(part.tag) && <span class="flag">bypassed</span>}
              <span class="space" />
              {unit.mayBeginOverride && <OverrideButton name={unit.name} type="Bypass" subject={part.tag} step="begin" />}
            </span>
          )}
          <About tag={part.tag} text={`${i === 0 ? 'Safe when' : 'and'} ${part.condition}`} />
          <Live name={part.tag} unit={unit} />
        </li>
      ))}
    </ul>
  </div>
)
