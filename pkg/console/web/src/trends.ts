// The last hour of the tags on the screen. The plugin reads it once, and the live values continue it.
import { computed, effect, type Signal, signal } from '@preact/signals'
import { useEffect, useMemo } from 'preact/hooks'
import { head, now, outage, read as readResult, row } from './connection'
import type { Interval, TagValue, UnitHead, UnitRow } from './model'

export const second = 1000
export const minute = 60 * second
export const hour = 60 * minute
// step is the length of an interval of the runtime.
const step = 10 * second
// detailTime is how long the page keeps the live values of each second.
const detailTime = 2 * minute
// longestPause is the longest time between two live values that a curve joins.
const longestPause = 5 * second
// liveDelay is how much older than the history a live value can be.
const liveDelay = 2 * second

// Piece is a time with usable values. A curve has a gap where a piece does not begin at the end of the one before.
export type Piece = { from: number; to: number; min: number; max: number; last: number }
export type Axis = { start: number; end: number }

type Trend = {
  unit: string
  tag: string
  pieces: Piece[]
  // interrupted is true if the tag had no usable value at the last look.
  interrupted: boolean
  // liveFrom is the time from which live values are newer than the history.
  liveFrom: number
  history: Signal<'missing' | 'requested' | 'loaded'>
  // users counts the pictures that show the tag.
  users: number
}

const trends = new Map<string, Trend>()
let requestedAt = 0

// period is the longest time that the pictures show.
export const period = signal(10 * minute)
const present = computed(() => now.value - (now.value % second))

// useTrends returns the trends of tags, and records them while they are on the screen.
export function useTrends(unit: string, tags: string[]) {
  const used = useMemo(
    () =>
      tags.map(tag => {
        const key = `${unit} ${tag}`
        const trend = trends.get(key) ?? { unit, tag, pieces: [], interrupted: false, liveFrom: 0, history: signal('missing'), users: 0 }
        trend.users++
        trends.set(key, trend)
        return trend
      }),
    [unit, tags.join('\n')],
  )
  useEffect(
    () => () => {
      for (const trend of used) trend.users--
      for (const [key, trend] of trends) if (!trend.users) trends.delete(key)
    },
    [used],
  )
  return used
}

// axisOf returns the chosen period, or the part of it since the first value, but at least the shortest time.
export function axisOf(shown: Trend[], shortest = step): Axis {
  const end = present.value
  // A picture is drawn again when the history arrives.
  for (const trend of shown) trend.history.value
  const first = Math.min(end - shortest, ...shown.map(trend => trend.pieces[0]?.to ?? end))
  return { start: Math.max(end - period.value, first), end }
}

// lengthOf returns a time in its largest unit.
export function lengthOf(time: number) {
  if (time < minute) return `${Math.floor(time / second)} s`
  const minutes = Math.round(time / minute)
  return minutes < 60 ? `${minutes} min` : '1 h'
}

// resolutionOf returns the length of the shortest pieces on an axis.
export const resolutionOf = ({ start, end }: Axis) => (end - start <= detailTime ? second : step)

// merge joins pieces up to a size, so that there is less to keep and to draw. It keeps the gaps, and the piece with which a line begins.
export function merge(pieces: Piece[], size: number) {
  const out: Piece[] = []
  for (const piece of pieces) {
    const before = out.at(-1)
    const continues = before?.to === piece.from && out.at(-2)?.to === before.from
    if (continues && Math.floor(before.from / size) === Math.floor(piece.from / size))
      out[out.length - 1] = { ...piece, from: before.from, min: Math.min(before.min, piece.min), max: Math.max(before.max, piece.max) }
    else out.push(piece)
  }
  return out
}

// piecesOf returns the values on an axis, and the piece before it. A short axis has each second since the page shows the tag.
export const piecesOf = ({ pieces }: Trend, axis: Axis) =>
  merge(
    pieces.filter(piece => piece.to > axis.start - step),
    resolutionOf(axis),
  )

// presentOf returns the value of a trend's tag if it is current, from the page of its Unit or from the plant.
function presentOf({ unit, tag }: Trend) {
  const tile = row<UnitRow>(unit)?.value
  if (outage.value || (tile ? tile.old : !(head.value as UnitHead | null)?.tagsCurrent)) return undefined
  return tile ? tile.values?.find(value => value.name === tag) : row<TagValue>(tag)?.value
}

// numberOf returns a value as trends have it: false is 0 and true is 1.
export const numberOf = (value?: string) => (value === 'false' ? 0 : value === 'true' ? 1 : Number(value || NaN))

// addHistory replaces the live values with the history, whose newest interval ends now. A live value from the same time may be older than
// the history's last one. That would make a rising curve fall.
function addHistory(asked: Trend[], past: Record<string, Interval[]>) {
  const at = Date.now()
  // The newest interval of a good tag is the present one. That shows how far the clock of the runtime is ahead.
  const good = asked.find(trend => past[trend.tag]?.length && presentOf(trend) && !presentOf(trend)!.quality)
  const lead = good ? past[good.tag].at(-1)![0] - at : -second
  const ahead = lead - Math.min(-1, Math.max(-step, lead))
  for (const trend of asked) {
    const known = (past[trend.tag] ?? [])
      .map(([from, min, max, last]) => ({ from: from - ahead, to: Math.min(at, from - ahead + step), min, max, last }))
      .filter(piece => piece.from < at)
    if (known.length) {
      trend.pieces = [...trend.pieces.filter(piece => piece.to < known[0].from), ...known]
      trend.liveFrom = at + liveDelay
    }
    trend.history.value = 'loaded'
  }
}

// read asks for the trends that are missing.
export function read() {
  const missing = [...trends.values()].filter(trend => trend.history.peek() === 'missing')
  for (const unit of new Set(missing.map(trend => trend.unit))) {
    const asked = missing.filter(trend => trend.unit === unit)
    requestedAt = now.peek()
    for (const trend of asked) trend.history.value = 'requested'
    readResult<Record<string, Interval[]>>({ trends: { unit, tags: asked.map(trend => trend.tag) } }).then(
      past => addHistory(asked, past),
      () => asked.forEach(trend => (trend.history.value = 'missing')),
    )
  }
}

// record adds a live value, and joins old pieces.
function record(trend: Trend, value: number, at: number) {
  const last = trend.pieces.at(-1)
  if (last && at <= last.to) return
  const joined = last && !trend.interrupted && at - last.to < longestPause
  const all = [...trend.pieces, { from: joined ? last.to : at, to: at, min: value, max: value, last: value }]
  const old = all.filter(piece => piece.to > at - hour && piece.to < at - detailTime)
  trend.pieces = [...merge(old, step), ...all.filter(piece => piece.to >= at - detailTime)]
  trend.interrupted = false
}

effect(() => {
  const at = now.value
  for (const trend of trends.values()) {
    const tag = presentOf(trend)
    const value = tag?.quality ? NaN : numberOf(tag?.value)
    if (!Number.isFinite(value)) trend.interrupted = true
    else if (at >= trend.liveFrom) record(trend, value, at)
    // The runtime knows what the page misses meanwhile.
    if (!tag && trend.history.peek() === 'loaded') trend.history.value = 'missing'
    if (tag && trend.history.peek() === 'missing' && at - requestedAt > step) read()
  }
})
