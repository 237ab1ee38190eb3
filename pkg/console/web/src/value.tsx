import { outage } from './connection'
import { formatValue } from './curve'
import type { TagValue } from './model'
import { Priority } from './parts'
import { rounded, shortName, since } from './text'
import { Spark } from './trend'

type Props = { tag: TagValue; old: boolean }

const isStale = ({ tag, old }: Props) => old || outage.value !== null || tag.quality !== undefined
const lookOf = (props: Props) => (isStale(props) ? 'hatched' : props.tag.tripped ? 'tripped' : props.tag.outside ? 'outside' : '')
const classOf = (props: Props) => `value ${lookOf(props)}${props.tag.unsafe ? ' not-safe' : ''}`

// Reading is a value with its unit. A number or a word stays in one line: the style sheet fits it by its length.
export function Reading({ text, unit = '' }: { text: string; unit?: string }) {
  const whole = /^\S{1,24}$/.test(text)
  return (
    <b style={{ '--length': whole ? text.length : 0, '--unit-length': unit.length }}>
      <span class={whole ? 'whole' : ''}>{text}</span>
      {unit && <span class="engineering-unit"> {unit}</span>}
    </b>
  )
}

const TagReading = ({ tag }: { tag: TagValue }) =>
  tag.text ? <Reading text={tag.text} /> : <Reading text={rounded(tag) || '–'} unit={tag.unit} />

// Value is a measured value. An old or bad one is hatched, so that it does not look current.
export const Value = (props: Props) => (
  <span class={classOf(props)} title={props.tag.problem ?? props.tag.name}>
    <TagReading tag={props.tag} />
    {props.tag.alarm ? <Priority of={props.tag.alarm} /> : null}
    {props.tag.outside && !isStale(props) && <small class="limit-name">{props.tag.outside}</small>}
    <Gauge tag={props.tag} />
  </span>
)

// BriefValue is a value and its label in one line.
export const BriefValue = ({ tag, old }: Props) => (
  <span class={`one-line ${classOf({ tag, old })}`}>
    <small class="dim">{tag.label ?? shortName(tag)}</small>
    <TagReading tag={tag} />
  </span>
)

// KeyValue is a large value with its label, and with its age or the limit that it is beyond.
export function KeyValue({ unit, tag, old, trend }: Props & { unit: string; trend?: boolean }) {
  const at = tag.at ?? outage.value?.since
  // There is space only for the largest unit of time.
  const age = at ? `${since(at).split(' ', 2).join(' ')} old` : tag.value === '' ? 'no value' : 'not current'
  const condition = isStale({ tag, old }) ? age : tag.outside
  return (
    <span class={`key ${classOf({ tag, old })}`} title={tag.problem ?? tag.name}>
      <small>{tag.label ?? shortName(tag)}</small>
      <TagReading tag={tag} />
      <small class="condition">
        {tag.alarm ? <Priority of={tag.alarm} /> : null}
        {condition && <span title={condition}>{condition}</span>}
      </small>
      <Gauge tag={tag} />
      {trend && tag.type !== 'string' && <Spark unit={unit} tag={tag} />}
    </span>
  )
}

// Gauge shows a value on its range. Interlocks are thick marks, and limits of alarms thin ones. The band is what no limit touches.
function Gauge({ tag }: { tag: TagValue }) {
  const { low, high, limits = [] } = tag
  const floors = [low ?? -Infinity, ...limits.filter(limit => !limit.upper).map(limit => limit.value)]
  const ceilings = [high ?? Infinity, ...limits.filter(limit => limit.upper).map(limit => limit.value)]
  const ends = [...floors, ...ceilings].filter(Number.isFinite)
  const value = Number(tag.value || NaN)
  if (!ends.length || !Number.isFinite(value) || tag.text) return null
  // An open side doubles its room until the value fits. A limit gets a margin, so that a value can be seen beyond it.
  const least = Math.min(...ends)
  const most = Math.max(...ends)
  const room = (end: number, distance: number) => {
    const unit = Math.abs(end) || 1
    return unit * 2 ** Math.ceil(Math.log2(Math.max(1, distance / unit)))
  }
  const bottom = floors.some(Number.isFinite) ? least : least - room(least, least - value)
  const top = ceilings.some(Number.isFinite) ? most : most + room(most, value - most)
  const margin = (end: number) => (limits.some(limit => limit.value === end) ? (top - bottom) / 6 : 0)
  const from = bottom - margin(bottom)
  const place = (of: number) => 100 * Math.min(1, Math.max(0, (of - from) / (top + margin(top) - from || 1)))
  const band = { '--from': `${place(Math.max(...floors))}%`, '--to': `${place(Math.min(...ceilings))}%` }
  // Labels that touch would read as one number. A digit takes about an eighth of a narrow gauge.
  const touch = (x: number, y: number) => Math.abs(place(x) - place(y)) < 13 * Math.max(...[x, y].map(of => formatValue(tag, of).length))
  return (
    <span class="gauge" style={band} aria-hidden="true">
      {limits.map(({ value, interlock }, index) => (
        <span
          class={interlock ? 'interlock' : ''}
          style={{ '--at': place(value) }}
          data-value={limits.slice(0, index).some(other => touch(other.value, value)) ? '' : formatValue(tag, value)}
        />
      ))}
      <i style={{ left: `${place(value)}%` }} />
    </span>
  )
}
