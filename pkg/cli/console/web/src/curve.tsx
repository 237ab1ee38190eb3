// What the small and the large pictures of trends share. They are drawn in percent of their width and height.
import type { TagValue, TrendEvent } from './model'
import type { Axis, Piece } from './trends'

export type Curve = { tag: TagValue; pieces: Piece[] }
export type Scale = { low: number; high: number }

// A tag that gets its type from the device has no declared one.
export const isBool = ({ type, value }: TagValue) => type === 'bool' || value === 'true' || value === 'false'

const percent = (part: number) => Math.round(part * 10_000) / 100
export const xOf = ({ start, end }: Axis, time: number) => percent((time - start) / (end - start))
export const yOf = ({ low, high }: Scale, value: number) => percent((high - value) / (high - low))

// scaleOf returns a scale that fits the values, and the limits of alarms that are near them.
export function scaleOf(curves: Curve[]): Scale {
  if (isBool(curves[0].tag)) return { low: -0.25, high: 1.25 }
  const values = curves.flatMap(({ pieces }) => pieces.flatMap(({ min, max }) => [min, max]))
  if (!values.length) return { low: 0, high: 1 }
  const low = Math.min(...values)
  const high = Math.max(...values)
  // Noise must not look like a large change, so a scale has at least a twentieth of the declared range.
  const least = Math.max(...curves.map(({ tag }) => (tag.low === undefined || tag.high === undefined ? 0 : (tag.high - tag.low) / 20)))
  const size = Math.max(high - low, least, Math.abs(high) * 1e-6)
  const span = low === high && !least ? Math.max(Math.abs(high) / 5, 2) : size
  const middle = (low + high) / 2
  const near = curves.flatMap(({ tag }) => limitsOf(tag).map(limit => limit.value)).filter(value => Math.abs(value - middle) < 2 * span)
  const bottom = Math.min(middle - span / 2, ...near)
  const top = Math.max(middle + span / 2, ...near)
  const margin = (top - bottom) * 0.1
  return { low: bottom - margin, high: top + margin }
}

export const limitsOf = (tag: TagValue) =>
  [
    { name: 'very high', value: tag.alarmHighHigh },
    { name: 'high', value: tag.alarmHigh },
    { name: 'low', value: tag.alarmLow },
    { name: 'very low', value: tag.alarmLowLow },
  ].filter((limit): limit is { name: string; value: number } => limit.value !== undefined)

// merge joins pieces up to a size, so that a small picture has less to draw. It keeps the gaps.
export function merge(pieces: Piece[], size: number) {
  const out: Piece[] = []
  for (const piece of pieces) {
    const before = out.at(-1)
    if (before?.to === piece.from && Math.floor(before.from / size) === Math.floor(piece.from / size))
      out[out.length - 1] = { ...piece, from: before.from, min: Math.min(before.min, piece.min), max: Math.max(before.max, piece.max) }
    else out.push(piece)
  }
  return out
}

// pathsOf returns the line of the last values, and the band between the lowest and the highest. States and setpoints change in steps.
function pathsOf({ tag, pieces }: Curve, axis: Axis, scale: Scale) {
  const steps = isBool(tag) || tag.texts || tag.writable
  let line = ''
  let band = ''
  let back = ''
  pieces.forEach((piece, index) => {
    const from = xOf(axis, piece.from)
    const to = xOf(axis, piece.to)
    const last = yOf(scale, piece.last)
    const top = yOf(scale, piece.max)
    const bottom = yOf(scale, piece.min)
    if (pieces[index - 1]?.to !== piece.from) {
      line += `M${from} ${last}`
      band += `${back}M${from} ${top}`
      back = `L${from} ${bottom}Z`
    }
    line += steps ? `V${last}H${to}` : `L${to} ${last}`
    band += steps ? `V${top}H${to}` : `L${to} ${top}`
    back = steps ? `V${bottom}H${from}${back}` : `L${to} ${bottom}${back}`
  })
  return { line, band: band + back }
}

type PlotProps = { curves: Curve[]; axis: Axis; scale: Scale; grid?: string; events: TrendEvent[] }

// Plot draws curves with one scale, each with its own kind of line. Holds and writes are vertical lines.
export function Plot({ curves, axis, scale, grid, events }: PlotProps) {
  const paths = curves.map(curve => pathsOf(curve, axis, scale))
  const limits = curves.flatMap(({ tag }) => limitsOf(tag).map(({ value }) => `M0 ${yOf(scale, value)}H100`)).join('')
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
  return tag.texts?.[value] ?? (isBool(tag) ? String(value === 1) : String(Number(value.toFixed(Math.min(20, digits)))))
}

// spanOf returns the lowest and the highest value of some pieces.
export function spanOf(tag: TagValue, pieces: Piece[]) {
  const low = formatValue(tag, Math.min(...pieces.map(piece => piece.min)))
  const high = formatValue(tag, Math.max(...pieces.map(piece => piece.max)))
  const span = low === high ? low : `${low} to ${high}`
  return tag.unit ? `${span} ${tag.unit}` : span
}

// summaryOf returns a curve in words. old is true if the present value may be out of date.
export function summaryOf({ tag, pieces }: Curve, old: boolean) {
  if (!pieces.length) return 'no values'
  const present = tag.text || [tag.value, tag.unit].filter(part => part).join(' ')
  return `${spanOf(tag, pieces)}, ${tag.quality || old ? 'no present value' : `now ${present}`}`
}
