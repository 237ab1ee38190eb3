import { useSignal } from '@preact/signals'
import { useEffect, useRef } from 'preact/hooks'
import { row } from './connection'
import { type Curve, formatValue, isBool, Plot, recordedTime, type Scale, scaleOf, spanOf, summaryOf, xOf, yOf } from './curve'
import { narrow } from './list'
import type { TagValue, TrendEvent } from './model'
import { Choice } from './parts'
import { clock, shortName } from './text'
import { type Axis, axisOf, hour, lengthOf, merge, minute, period, piecesOf, read, resolutionOf, second, useTrends } from './trends'

// mostCurves is the number of kinds of lines.
export const mostCurves = 6

// Periods is the choice of the time that all pictures show.
export const Periods = () => (
  <fieldset class="periods">
    <legend class="hidden">Trend period</legend>
    {[minute, 10 * minute, hour].map(time => (
      <Choice key={time} group="period" checked={period.value === time} choose={() => (period.value = time)}>
        {lengthOf(time)}
      </Choice>
    ))}
  </fieldset>
)

// events are the holds and writes of the Unit. old is true if the present values may be out of date.
export type TrendProps = { unit: string; events: TrendEvent[]; old: boolean; toggle: (tag: string) => void }

function useSmallCurve(unit: string, tag: TagValue) {
  const [trend] = useTrends(unit, [tag.name])
  // A new curve has the whole width at once.
  const axis = axisOf([trend], second)
  const length = axis.end - axis.start
  return { axis, length, curve: { tag, pieces: merge(piecesOf(trend, axis), length / 90) } }
}

// Spark is the trend beside a key value, with its time span.
export function Spark({ unit, tag }: { unit: string; tag: TagValue }) {
  const { axis, length, curve } = useSmallCurve(unit, tag)
  useEffect(read, [])
  return (
    <span class="spark">
      <Plot curves={[curve]} axis={axis} scale={scaleOf([curve])} events={[]} />
      <small>{recordedTime(curve, axis) > 0 ? `last ${lengthOf(length)}` : 'no trend yet'}</small>
    </span>
  )
}

// SmallTrend is the trend in a row. It adds the tag to the large chart, or removes it.
export function SmallTrend({ unit, tag, events, old, chosen, toggle }: TrendProps & { tag: TagValue; chosen: boolean }) {
  const { axis, length, curve } = useSmallCurve(unit, tag)
  return (
    <button
      type="button"
      class="trend"
      aria-pressed={chosen}
      aria-label={`Trend of ${tag.name}, ${lengthOf(length)}: ${summaryOf(curve, axis, old)}`}
      title={`Last ${lengthOf(length)}. Click to ${chosen ? 'remove it from' : 'add it to'} the chart.`}
      onClick={() => toggle(tag.name)}
    >
      {curve.pieces.length > 0 && (
        <Plot curves={[curve]} axis={axis} scale={scaleOf([curve])} events={events.filter(event => !event.tag || event.tag === tag.name)} />
      )}
    </button>
  )
}

// multiples returns the multiples of a distance from low to high.
function multiples(distance: number, low: number, high: number) {
  const first = Math.ceil(low / distance)
  return Array.from({ length: Math.floor(high / distance) - first + 1 }, (_, index) => Number(((first + index) * distance).toPrecision(14)))
}

// valueMarks returns some round values of a scale, with their labels.
function valueMarks(tag: TagValue, { low, high }: Scale, most: number) {
  const rough = (high - low) / most
  const power = 10 ** Math.floor(Math.log10(rough))
  const distance = [1, 2, 2.5, 5, 10].map(factor => factor * power).find(distance => distance >= rough) ?? rough
  const states = isBool(tag) || tag.texts
  return multiples(states ? Math.ceil(distance) : distance, low, high).map(value => {
    const text = states ? formatValue(tag, value) : ''
    return { value, label: text && text.length <= 10 ? text : String(value) }
  })
}

// timeMarks returns some round times of an axis, with their labels.
export function timeMarks({ start, end }: Axis, most: number) {
  const distances = [2, 5, 10, 20, 30, 60, 120, 300, 600, 1200, 3600, 7200].map(seconds => seconds * second)
  const distance = distances.find(distance => distance * most >= end - start) ?? 3 * hour
  return multiples(distance, start, end).map(time => ({ time, label: clock(time).slice(-8, distance < minute ? undefined : -3) }))
}

// readingOf returns the values of a curve at a time.
function readingOf({ tag, pieces }: Curve, time: number) {
  const piece = pieces.find(({ from, to }) => from <= time && time <= to)
  if (!piece) return 'no value'
  return piece.min === piece.max ? spanOf(tag, [piece]) : `${spanOf(tag, [piece])}, last ${formatValue(tag, piece.last)}`
}

// lanesOf groups the curves that have the same unit. Each other curve has a lane of its own.
function lanesOf(curves: Curve[], zoom: boolean) {
  const lanes = new Map<string, Curve[]>()
  for (const curve of curves) {
    const { unit, name, texts } = curve.tag
    const key = unit && !isBool(curve.tag) && !texts ? `unit ${unit}` : `tag ${name}`
    lanes.set(key, [...(lanes.get(key) ?? []), curve])
  }
  return [...lanes].map(([key, curves]) => {
    const scale = scaleOf(curves, zoom)
    const empty = curves.every(curve => !curve.pieces.length)
    return { key, curves, scale, marks: empty ? [] : valueMarks(curves[0].tag, scale, lanes.size > 2 ? 4 : 6) }
  })
}

// Chart shows tags over one time axis, in a lane for each unit. Its legends have the values of the time that the user points to.
// That time is a slider, so that keyboards and screen readers reach it.
export function Chart({ unit, names, events, old, toggle }: TrendProps & { names: string[] }) {
  const trends = useTrends(unit, names)
  const box = useRef<HTMLDivElement>(null)
  useEffect(() => {
    read()
    if (box.current!.getBoundingClientRect().bottom < 0) box.current!.scrollIntoView()
  }, [trends])
  // pointer is a part of the axis, from 0 to 1.
  const pointer = useSignal<number | null>(null)
  const axis = axisOf(trends)
  const length = axis.end - axis.start
  const curves = names.map((name, index) => ({ tag: row<TagValue>(name)!.value, pieces: piecesOf(trends[index], axis) }))
  const zoom = useSignal(false)
  const lanes = lanesOf(curves, zoom.value)
  const times = timeMarks(axis, narrow.value ? 3 : 5)
  const at = pointer.value === null ? null : axis.start + pointer.value * length
  const when = at === null ? `Last ${lengthOf(length)}` : `At ${clock(at)}`
  const textOf = (curve: Curve) => (at === null ? summaryOf(curve, axis, old) : readingOf(curve, at))
  const marked = events.filter(event => event.at > axis.start)
  const near = marked
    .filter(event => at !== null && Math.abs(event.at - at) <= Math.max(length / 50, resolutionOf(axis)))
    .map(event => event.text)
  const steps = Math.round(length / resolutionOf(axis))
  const widest = Math.max(5, ...lanes.flatMap(lane => lane.marks.map(mark => mark.label.length)))
  const leave = () => {
    pointer.value = null
  }
  return (
    <div class="chart" ref={box} role="group" aria-label="Chart">
      <p>
        <button type="button" class="zoom" onClick={() => (zoom.value = !zoom.value)}>
          {zoom.value ? 'Zoom out' : 'Zoom in'}
        </button>
        <b>{when}</b>
        {at === null && lengthOf(length) !== lengthOf(period.value) && <span class="dim"> · There are no earlier values.</span>}
      </p>
      <div class="lanes" style={{ '--labels': `${widest + 1}ch` }}>
        {lanes.map(({ key, curves, scale, marks }) => (
          <div key={key} class={isBool(curves[0].tag) ? 'lane flat' : 'lane'}>
            <ul class="legend">
              {curves.map((curve, index) => (
                <li key={curve.tag.name}>
                  <svg viewBox="0 0 30 10" aria-hidden="true">
                    <path class={`last line${index}`} d="M0 5H30" />
                  </svg>
                  <span>
                    <b>{curve.tag.label ?? curve.tag.name}</b> {textOf(curve)}
                  </span>
                  <button
                    type="button"
                    class="plain"
                    aria-label={`Remove ${curve.tag.name} from the chart`}
                    onClick={() => toggle(curve.tag.name)}
                  >
                    ×
                  </button>
                </li>
              ))}
            </ul>
            <div class="plot">
              <Plot
                curves={curves}
                axis={axis}
                scale={scale}
                events={events}
                grid={[
                  ...marks.map(({ value }) => `M0 ${yOf(scale, value)}H100`),
                  ...times.map(({ time }) => `M${xOf(axis, time)} 0V100`),
                ].join('')}
              />
              {marks.map(({ value, label }) => (
                <span key={value} class="value-mark" style={{ top: `${yOf(scale, value)}%` }}>
                  {label}
                </span>
              ))}
              {curves.flatMap(({ tag }) =>
                (tag.limits ?? [])
                  .filter(({ value }) => marks.length && value > scale.low && value < scale.high)
                  .sort((x, y) => x.value - y.value)
                  .map(({ name, value }) => (
                    <span class="limit-mark" style={{ top: `${yOf(scale, value)}%` }}>
                      <span>
                        {curves.length > 1 && `${tag.label ?? shortName(tag)} `}
                        {name}
                      </span>{' '}
                      {formatValue(tag, value)}
                    </span>
                  )),
              )}
              {at !== null && <i style={{ left: `${xOf(axis, at)}%` }} />}
            </div>
          </div>
        ))}
        {marked.map(event => (
          <span class="event-mark" style={{ left: `${Math.min(100, xOf(axis, event.at))}%` }}>
            {event.tag ? 'W' : 'H'}
          </span>
        ))}
        {times.map(({ time, label }) => (
          <span key={time} class="time-mark" style={{ left: `${xOf(axis, time)}%` }}>
            {label}
          </span>
        ))}
        <input
          type="range"
          aria-label="Time in the chart"
          aria-valuetext={[when, ...near, ...curves.map(curve => `${curve.tag.name} ${textOf(curve)}`)].join('; ')}
          min={0}
          max={steps}
          value={Math.round((pointer.value ?? 1) * steps)}
          onInput={event => (pointer.value = Number(event.currentTarget.value) / steps)}
          onPointerMove={event => {
            const { left, width } = event.currentTarget.getBoundingClientRect()
            pointer.value = Math.min(1, Math.max(0, (event.clientX - left) / width))
          }}
          onPointerLeave={event => {
            // A finger leaves at the end of each tap.
            if (event.pointerType !== 'touch') leave()
          }}
          onBlur={leave}
        />
      </div>
      <p class="events dim">{near.join(' · ') || (marked.length > 0 && 'H: hold. W: write. Shaded: the time is not exact.')}</p>
    </div>
  )
}
