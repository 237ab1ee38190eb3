// The ways to write a tag. The server decides whether a value is allowed.
import { type Signal, useSignal } from '@preact/signals'
import { useEffect, useRef } from 'preact/hooks'
import type { Submit } from './attempt'
import { Act } from './buttons'
import { isBool } from './curve'
import { Ask, Form } from './form'
import type { TagValue, UnitHead } from './model'
import { Field } from './parts'
import { numberOf } from './trends'

type Props = { tag: TagValue; unit: UnitHead }

// writing returns the title and the action of a write.
function writing({ tag, unit }: Props, value: string, prefilled?: string, reason = '') {
  const shown = tag.texts?.[isBool(tag) ? Number(value === 'true') : value] ?? [value || '""', tag.unit].join(' ').trim()
  return {
    title: tag.pulse && isBool(tag) ? `Press ${tag.name} of ${unit.name}` : `Write ${shown} to ${tag.name} of ${unit.name}`,
    action: { write: { unit: unit.name, tag: tag.name, value, reason, prefilled: value === prefilled } },
    safe: numberOf(value) === numberOf(tag.safeValue),
  }
}

const isReserved = ({ tag, unit }: Props) => tag.role !== 'Setpoint' && unit.reservedTags?.includes(tag.name)

export function mayWrite({ tag, unit }: Props) {
  const stateAllows = unit.writableRoles?.includes(tag.role ?? '') && !isReserved({ tag, unit })
  return Boolean(unit.write && stateAllows)
}

// commandedOf returns the value that a tag should have, if that is known.
const commandedOf = ({ tag, unit }: Props) => unit.commanded?.[tag.name] ?? tag.safeValue

// forbiddenBy returns the interlock because of which a manual run can give an Output only its safe value.
const forbiddenBy = ({ tag, unit }: Props) =>
  unit.interlocks?.find(({ tolerated, allows }) => tag.safeValue !== undefined && tolerated && !allows?.includes(tag.name))?.name

// manualRemark returns what an operator must know about a control in a manual run.
export function manualRemark(props: Props) {
  const difference = numberOf(props.tag.value) - numberOf(commandedOf(props))
  const isEvent = props.tag.role === 'Command' || props.tag.role === 'Trigger'
  // A device rounds what it gets.
  if (!isEvent && Math.abs(difference) > Math.abs(numberOf(props.tag.value)) / 100) return 'differs from the command'
  return forbiddenBy(props) && `locked by ${forbiddenBy(props)}`
}

export function Control(props: Props) {
  const { tag, unit } = props
  if (tag.pulse && isBool(tag))
    return (
      <Act label={`Press ${tag.name}`} {...writing(props, 'true')}>
        Press
      </Act>
    )
  if (unit.manualUntil) return isBool(tag) ? <Switch {...props} /> : <Setter {...props} />
  return (
    <Ask label={`Write ${tag.name}`} form={() => <WriteForm {...props} />}>
      Write…
    </Ask>
  )
}

// Switch shows the commanded position. Each side sends its own value, so a second click cannot undo the first.
const Switch = (props: Props) => (
  <span class="switch" role="group" aria-label={`Switch ${props.tag.name}`}>
    {['false', 'true'].map((value, position) => (
      <Act
        pressed={numberOf(commandedOf(props)) === position}
        disabled={Boolean(forbiddenBy(props)) && numberOf(props.tag.safeValue) !== position}
        {...writing(props, value)}
      >
        {props.tag.texts?.[position]}
      </Act>
    ))}
  </span>
)

// Setter is a field that follows the commanded value, unless the user has typed another one.
function Setter(props: Props) {
  const commanded = commandedOf(props)
  const typed = useSignal(commanded ?? props.tag.value)
  const untouched = useRef(typed.value)
  useEffect(() => {
    if (typed.value === untouched.current) typed.value = commanded ?? typed.value
    untouched.current = commanded ?? untouched.current
  }, [commanded])
  const forbidden = Boolean(forbiddenBy(props)) && numberOf(typed.value) !== numberOf(props.tag.safeValue)
  return (
    <form class="setter" onSubmit={event => event.preventDefault()}>
      <Entry tag={props.tag} of={typed} />
      <Act submits label={`Set ${props.tag.name}`} disabled={forbidden} {...writing(props, typed.value, untouched.current)}>
        Set
      </Act>
    </form>
  )
}

function Entry({ tag, of }: { tag: TagValue; of: Signal<string> }) {
  const field = {
    'aria-label': `New value of ${tag.name}`,
    value: of.value,
    onInput: (event: Event) => {
      of.value = (event.currentTarget as HTMLInputElement).value
    },
  }
  const choices = Object.entries(isBool(tag) ? { false: tag.texts?.[0], true: tag.texts?.[1] } : (tag.texts ?? {}))
  if (!choices.length)
    return (
      <input
        type="text"
        inputMode={tag.type === 'string' ? 'text' : 'decimal'}
        onFocus={event => event.currentTarget.select()}
        {...field}
      />
    )
  return (
    <select {...field}>
      {choices.map(([value, text]) => (
        <option key={value} value={value}>
          {text}
        </option>
      ))}
    </select>
  )
}

function WriteForm(props: Props) {
  const { tag, unit } = props
  const value = useSignal(tag.value || (isBool(tag) ? 'false' : ''))
  const prefilled = useRef(value.value).current
  const reason = useSignal('')
  const range = [tag.low !== undefined && `from ${tag.low}`, tag.high !== undefined && `to ${tag.high}`, tag.unit].filter(part => part)
  const submit: Submit = send => {
    const { title, action } = writing(props, value.value, prefilled, reason.value)
    send(title, action)
  }
  return (
    <Form verb="Write" title={`Write ${tag.name} of ${unit.name}`} submit={submit}>
      {tag.description && <p>{tag.description}</p>}
      <label>
        New value {range.length > 0 && `(${range.join(' ')})`}
        <Entry tag={tag} of={value} />
      </label>
      <Field of={reason} label="Reason (optional)" />
    </Form>
  )
}
