import { away, now } from './connection'
import type { TagValue } from './model'

// age returns a time span as people say it.
export function age(milliseconds: number): string {
  const seconds = Math.max(0, Math.floor(milliseconds / 1000))
  const minutes = Math.floor(seconds / 60),
    hours = Math.floor(minutes / 60),
    days = Math.floor(hours / 24)
  if (minutes === 0) return `${seconds} s`
  if (minutes < 10) return `${minutes} min ${seconds % 60} s`
  if (hours === 0) return `${minutes} min`
  if (days === 0) return `${hours} h ${minutes % 60} min`
  return `${days} d`
}

// counted returns "1 alarm" or "2 alarms".
export const counted = (count: number, noun: string) => `${count} ${noun}${count === 1 ? '' : 's'}`

// isLengthy reports whether an instruction needs more than the space that tiles and the banner reserve for it.
export const isLengthy = (instruction = '') => instruction.length > 100

// shortName returns the name of a tag without its ControlModule.
export const shortName = ({ name }: TagValue) => name.slice(name.indexOf('/') + 1)

// lastKnown puts a state into the past while the page cannot confirm it.
export const lastKnown = (state: string) => (away.value ? `was ${state}` : state)

export const since = (at?: number) => (at ? age(now.value - at) : '')

// clock returns the time of day, and the date if it is not today.
export function clock(at: number): string {
  const then = new Date(at)
  const time = then.toLocaleTimeString('en-GB')
  return then.toDateString() === new Date(now.value).toDateString() ? time : `${then.toLocaleDateString('en-CA')} ${time}`
}

// rounded returns the value of a tag for display. Like the Go package digits, it keeps 6 significant digits and at least 3 decimals, so
// that a large meter reading still shows a small rise.
export function rounded({ value, type }: TagValue) {
  const number = Number(value)
  const isFraction = type !== 'string' && /^-?\d+\.\d+(e-\d+)?$/.test(value)
  const short = Number(Math.abs(number) < 100 ? number.toPrecision(6) : number.toFixed(3))
  return isFraction && short !== number ? String(short) : value
}
