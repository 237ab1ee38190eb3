// The last hour of the tags on the screen. The plugin reads it once, and the live values continue it.
import { computed, effect, type Signal, signal } from '@preact/signals'
import { useEffect, useMemo } from 'preact/hooks'
import { act, head, now, outage, row } from './connection'
import type { Interval, TagValue, UnitHead } from './model'

export const second = 1000
export const minute = 60 * second
export const hour = 60 * minute
// step is the length of an interval of the runtime.
const step = 10 * second
// detailTime is how long the page keeps the live values of each second.
const detailTime = 2 * minute
// longestPause is the longest time between two live values that a curve joins.
const longestPause = 5 * second

// Piece is a time with usable values. A curve has a gap where a piece does not begin at the end of the one before.
export type Piece = { from: number; to: number; min: number; max: number; last: number }
export type Axis = { start: number; end: number }

type Trend = {
  coarse: Piece[]
  fine: Piece[]
  // interrupted is true if the tag had no usable value at the last look.
  interrupted: boolean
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
export function useTrends(tags: string[]) {
  const used = useMemo(
    () =>
      tags.map(tag => {
        const trend = trends.get(tag) ?? { coarse: [], fine: [], interrupted: false, history: signal('missing'), users: 0 }
        trend.users++
        trends.set(tag, trend)
        return trend
      }),
    [tags.join('\n')],
  )
  useEffect(
    () => () => {
      for (const trend of used) trend.users--
      for (const [tag, trend] of trends) if (!trend.users) trends.delete(tag)
    },
    [used],
  )
  return used
}

// axisOf returns the chosen period, or the part of it since the first value.
export function axisOf(shown: Trend[]): Axis {
  const end = present.value
  // A picture is drawn again when the history arrives.
  for (const trend of shown) trend.history.value
  const first = Math.min(end - step, ...shown.map(trend => trend.coarse[0]?.from ?? end))
  return { start: Math.max(end - period.value, first), end }
}

// resolutionOf returns the length of the shortest pieces on an axis.
export const resolutionOf = ({ start, end }: Axis) => (end - start <= detailTime ? second : step)

const before = (pieces: Piece[], time: number) =>
  pieces.filter(piece => piece.from < time).map(piece => ({ ...piece, to: Math.min(piece.to, time) }))
const after = (pieces: Piece[], time: number) =>
  pieces.filter(piece => piece.to > time).map(piece => ({ ...piece, from: Math.max(piece.from, time) }))

// join continues coarse pieces with fine ones. The piece that they cut loses their values, or a rising curve would seem to fall there.
function join(coarse: Piece[], fine: Piece[]) {
  const { from, last } = fine[0]
  const earlier = coarse.map(piece => {
    if (piece.from >= from || piece.to <= from) return piece
    const later = before(fine, piece.to)
    const min = later.some(one => one.min <= piece.min) ? last : Math.min(piece.min, last)
    const max = later.some(one => one.max >= piece.max) ? last : Math.max(piece.max, last)
    return { ...piece, min, max, last }
  })
  return [...before(earlier, from), ...fine]
}

// piecesOf returns the values on an axis. A short axis has each second since the page shows the tag.
export function piecesOf({ coarse, fine }: Trend, axis: Axis) {
  const detailed = fine.length > 0 && resolutionOf(axis) === second
  return after(detailed ? join(coarse, fine) : coarse, axis.start)
}

// read asks for the trends that are missing.
export async function read() {
  const unit = (head.peek() as UnitHead | null)?.name
  const missing = [...trends].filter(([, trend]) => trend.history.peek() === 'missing')
  if (!unit || !missing.length) return
  requestedAt = now.peek()
  for (const [, trend] of missing) trend.history.value = 'requested'
  try {
    const past = await act<Record<string, Interval[]>>({ trends: { unit, tags: missing.map(([tag]) => tag) } })
    for (const [tag, trend] of missing) {
      const pieces = (past[tag] ?? []).map(([from, min, max, last]) => ({ from, to: from + step, min, max, last }))
      const known = before(pieces, now.peek())
      if (known.length) trend.coarse = [...before(trend.coarse, known[0].from), ...known, ...after(trend.coarse, known.at(-1)!.to)]
      trend.history.value = 'loaded'
    }
  } catch {
    for (const [, trend] of missing) trend.history.value = 'missing'
  }
}

// numberOf returns a value as trends have it: false is 0 and true is 1.
const numberOf = ({ value }: TagValue) => (value === '' ? NaN : value === 'false' ? 0 : value === 'true' ? 1 : Number(value))

// extend adds a live value to pieces of a size.
function extend(pieces: Piece[], size: number, value: number, at: number, interrupted: boolean) {
  const last = pieces.at(-1)
  const joined = last && !interrupted && at - last.to < longestPause
  if (joined && at - last.from < size) {
    last.to = at
    last.min = Math.min(last.min, value)
    last.max = Math.max(last.max, value)
    last.last = value
  } else {
    pieces.push({ from: joined ? last.to : at, to: at, min: value, max: value, last: value })
  }
}

function forget(pieces: Piece[], time: number) {
  while (pieces.length && pieces[0].to < time) pieces.shift()
}

effect(() => {
  const at = now.value
  const live = !outage.value && Boolean((head.value as UnitHead | null)?.tagsCurrent)
  for (const [name, trend] of trends) {
    const tag = row<TagValue>(name)?.value
    const value = live && tag && !tag.quality ? numberOf(tag) : NaN
    if (Number.isFinite(value)) {
      extend(trend.coarse, step, value, at, trend.interrupted)
      extend(trend.fine, second, value, at, trend.interrupted)
    }
    trend.interrupted = !Number.isFinite(value)
    forget(trend.coarse, at - hour)
    forget(trend.fine, at - detailTime)
    // The runtime knows what the page misses meanwhile.
    if (!live && trend.history.peek() === 'loaded') trend.history.value = 'missing'
  }
  if (live && at - requestedAt > step) void read()
})
