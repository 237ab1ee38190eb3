// What the small and the large pictures of trends share. They are drawn in percent of their width and height.
import type { TagValue, TrendEvent } from './model'
import { rounded } from './text'
import { type Axis, lengthOf, numberOf, type Piece, second } from './trends'

export type Curve = { tag: TagValue; pieces: Piece[] }
export type Scale = { low: number; high: number }

// A tag that gets its type from the device has no declared one.
export const isBool = ({ type, value }: TagValue) => type === 'bool' || (type !== 'string' && ['true', 'false'].includes(value))

const percent = (part: number) => Math.round(part * 10_000) / 100
export const xOf = ({ start, end }: Axis, time: number) => percent((time - start) / (end - start))
export const yOf = ({ low, high }: Scale, value: number) => percent((high - value) / (high - low))

// scaleOf returns a scale that fits the values, and the limits that are near them. Normal noise must not look like a large change. So
// without zoom, the scale also has the declared range, or else 0.
export function scaleOf(curves: Curve[], zoom = false): Scale {
  if (isBool(curves[0].tag)) return { low: -0.25, high: 1.25 }
  const values = curves.flatMap(({ pieces }) => pieces.flatMap(({ min, max }) => [min, max]))
  if (!values.length) return { low: 0, high: 1 }
  if (!zoom) values.push(...curves.flatMap(({ tag }) => [tag.low ?? 0, tag.high ?? 0]))
  const low = Math.min(...values)
  const high = Math.max(...values)
  const span = low === high ? Math.max(Math.abs(high) / 5, 2) : Math.max(high - low, Math.abs(high) * 1e-6)
  const middle = (low + high) / 2
  const near = curves
    .flatMap(({ tag }) => (tag.limits ?? []).map(limit => limit.value))
    .filter(value => Math.abs(value - middle) < 2 * span)
  const bottom = Math.min(middle - span / 2, ...near)
  const top = Math.max(middle + span / 2, ...near)
  const margin = (top - bottom) * 0.1
  return { low: bottom - margin, high: top + margin }
}

// pathsOf returns the line through the last value of each piece, and the band of all values. A piece has no times for its values, so its
// band covers its whole width.
function pathsOf({ pieces }: Curve, axis: Axis, scale: Scale) {
  const y = (value: number) => yOf(scale, value)
  let line = ''
  let band = ''
  pieces.forEach(({ from, to, min, max, last }, index) => {
    const before = pieces[index - 1]
    const continues = before?.to === from
    // After a gap, the values may have begun at any time of the piece. Only its end is known.
    const left = xOf(axis, continues ? from : to)
    const right = xOf(axis, to)
    const first = continues ? before.last : last
    const low = Math.min(min, first)
    const high = Math.max(max, first)
    line += continues ? `L${right} ${y(last)}` : `M${right} ${y(last)}h0`
    if (low < high) band += `M${left} ${y(high)}H${right}V${y(low)}H${left}Z`
  })
  return { line, band }
}

type PlotProps = { curves: Curve[]; axis: Axis; scale: Scale; grid?: string; events: TrendEvent[] }

// Plot draws curves with one scale, each with its own kind of line. Holds and writes are vertical lines.
export function Plot({ curves, axis, scale, grid, events }: PlotProps) {
  const paths = curves.map(curve => pathsOf(curve, axis, scale))
  const limits = curves.flatMap(({ tag }) => (tag.limits ?? []).map(({ value }) => `M0 ${yOf(scale, value)}H100`)).join('')
  return (
    <svg viewBox="0 0 100 100" preserveAspectRatio="none" aria-hidden="true">
      {grid && <path class="grid" d={grid} />}
      {paths.map(({ band }) => (
        <path class="band" d={band} />
      ))}
      {limits && <path class="limit" d={limits} />}
      {events.map(
        ({ at, tag }) => at > axis.start && <path class={tag ? 'written' : 'held'} d={`M${Math.min(100, xOf(axis, at))} 0V100`} />,
      )}
      {paths.map(({ line }, index) => line && <path class={`last line${index}`} d={line} />)}
    </svg>
  )
}

// formatValue returns the text that the tag has for a value, or the number with at least four digits.
export function formatValue(tag: TagValue, value: number) {
  const digits = Math.max(0, 3 - Math.floor(Math.log10(Math.abs(value) || 1)))
  return tag.texts?.[value] ?? String(Number(value.toFixed(Math.min(20, digits))))
}

// spanOf returns the lowest and the highest value of some pieces.
export function spanOf(tag: TagValue, pieces: Piece[]) {
  const low = formatValue(tag, Math.min(...pieces.map(piece => piece.min)))
  const high = formatValue(tag, Math.max(...pieces.map(piece => piece.max)))
  // States have no order, so "Off to On" would read as a change.
  if (low !== high && isBool(tag)) return `both ${low} and ${high}`
  if (low !== high && [low, high].some(text => Number.isNaN(Number(text)))) return 'several values'
  const span = low === high ? low : `${low} to ${high}`
  return tag.unit && !isBool(tag) ? `${span} ${tag.unit}` : span
}

// recordedTime returns how much of an axis has a line. A line begins at the end of its first piece.
export function recordedTime({ pieces }: Curve, { start }: Axis) {
  const drawn = pieces.filter((piece, index) => pieces[index - 1]?.to === piece.from && piece.to > start)
  return drawn.reduce((time, piece) => time + piece.to - Math.max(start, piece.from), 0)
}

// summaryOf returns a curve in words, with its own time if it does not fill the axis. old is true if the present value may be out of date.
export function summaryOf(curve: Curve, axis: Axis, old: boolean) {
  const { tag } = curve
  const pieces = curve.pieces.filter(piece => piece.to >= axis.start)
  const present = tag.text || [rounded(tag), tag.unit].filter(part => part).join(' ')
  const stale = tag.quality || old
  const now = stale ? 'no value now' : `now ${present}`
  const recorded = recordedTime(curve, axis)
  if (recorded < second) return `no trend, ${now}`
  const time = lengthOf(recorded)
  const gapless = pieces.slice(1).every((piece, index) => pieces[index].to === piece.from)
  const constant = !stale && gapless && pieces.every(({ min, max }) => min === max && min === numberOf(tag.value))
  if (constant) return `constant at ${present} for ${time}`
  return `${spanOf(tag, pieces)}${time === lengthOf(axis.end - axis.start) ? '' : ` in ${time}`}, ${now}`
}
