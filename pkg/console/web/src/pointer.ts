// Rows and buttons come and go. This file keeps a click on the object that the user has seen.
import { signal } from '@preact/signals'

// restTime is how long a pointer that does not move keeps the rows in place.
const restTime = 3000
// A click continues a sequence if it follows the last accepted one within this time and distance, in milliseconds and pixels.
const sequence = { time: 700, distance: 8 }

// pointed is true while the user points at the buttons of a row.
export const pointed = signal(false)
let resting = 0
function point(event: PointerEvent) {
  pointed.value = (event.target as Element).closest('.do') !== null
  clearTimeout(resting)
  resting = window.setTimeout(() => (pointed.value = false), restTime)
}
addEventListener('pointermove', point)
addEventListener('pointerdown', point)

// Within a sequence, only the button of the first click works. Another one has moved under the pointer.
let previous: MouseEvent | undefined
let first: Element | null
addEventListener(
  'click',
  event => {
    if (!event.detail) return // A key has caused the click.
    const button = (event.target as Element).closest('button')
    const near = previous && Math.hypot(event.x - previous.x, event.y - previous.y) < sequence.distance
    if (!near || event.timeStamp - previous!.timeStamp > sequence.time) first = button
    if (!button || button === first) return void (previous = event)
    event.preventDefault()
    event.stopPropagation()
  },
  { capture: true },
)
