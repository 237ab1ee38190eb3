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

// pathsOf returns the line of the values, and the band of those that the line does not reach. A piece has no times for its values.
// So the line slopes only where a measurement keeps moving. Each other change is a step, and a change that returns is a pulse.
function pathsOf({ tag, pieces }: Curve, axis: Axis, scale: Scale) {
  const measured = !isBool(tag) && !tag.texts && !tag.role
  const y = (value: number) => yOf(scale, value)
  const continues = (index: number) => index > 0 && pieces[index - 1].to === pieces[index]?.from
  const moveOf = (index: number) => (continues(index) ? pieces[index].last - pieces[index - 1].last : 0)
  const speedOf = (index: number) => moveOf(index) && moveOf(index) / (pieces[index].to - pieces[index].from)
  const varies = (index: number) => pieces[index]?.min !== pieces[index]?.max
  let line = ''
  let band = ''
  pieces.forEach(({ from, to, min, max, last }, index) => {
    const x = (part: number) => xOf(axis, from + part * (to - from))
    const shade = (left: number, right: number, low: number, high: number) => {
      if (low < high) band += `M${x(left)} ${y(high)}H${x(right)}V${y(low)}H${x(left)}Z`
    }
    if (!continues(index)) {
      // The values may have begun at any time of the piece. Only its end is known.
      line += `M${x(1)} ${y(last)}h0`
      shade(1, 1, min, max)
      return
    }
    const first = pieces[index - 1].last
    const move = moveOf(index)
    const low = Math.min(first, last)
    const high = Math.max(first, last)
    if (measured && move && [index - 1, index + 1].some(neighbor => speedOf(neighbor) / speedOf(index) > 1 / 4)) {
      const over = Math.max(0, max - high)
      const under = Math.max(0, low - min)
      line += `L${x(1)} ${y(last)}`
      if (over || under) band += `M${x(0)} ${y(first + over)}L${x(1)} ${y(last + over)}V${y(last - under)}L${x(0)} ${y(first - under)}Z`
    } else if (measured && [index - 1, index, index + 1].every(varies)) {
      line += `L${x(1)} ${y(last)}`
      shade(0, 1, min, max)
    } else if (min === max) {
      line += `V${y(last)}H${x(1)}`
    } else if (!move && (last === min || last === max)) {
      line += `H${x(0.25)}V${y(last === min ? max : min)}H${x(0.75)}V${y(last)}H${x(1)}`
    } else {
      line += `H${x(0.5)}V${y(last)}H${x(1)}`
      if (high - low > (max - min) / 2) {
        const lowSide = move > 0 ? 0 : 0.5
        shade(lowSide, lowSide + 0.5, min, low)
        shade(0.5 - lowSide, 1 - lowSide, high, max)
      } else {
        shade(0, 1, min, max)
      }
    }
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
