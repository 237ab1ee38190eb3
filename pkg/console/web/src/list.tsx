import { computed, signal, useSignalEffect } from '@preact/signals'
import type { ComponentChildren } from 'preact'
import { useEffect, useLayoutEffect, useMemo, useRef } from 'preact/hooks'
import { Contained } from './contained'
import { pointed } from './pointer'

const top = signal(0)
export const screen = signal({ width: innerWidth, height: innerHeight })
// narrow is true on a telephone. The style sheets have the same limit.
export const narrow = computed(() => screen.value.width <= 760)
addEventListener(
  'scroll',
  () => {
    top.value = scrollY
  },
  { passive: true },
)
addEventListener('resize', () => {
  screen.value = { width: innerWidth, height: innerHeight }
})

// useStableOrder keeps the order of rows while the pointer is on a button, and adds new rows at the end. Otherwise a click could reach
// the row that has just moved there. A row goes at once only if it no longer exists.
export function useStableOrder(keys: string[], existing = keys) {
  const shown = useRef(keys)
  const present = new Set(existing)
  shown.current = pointed.value ? [...new Set([...shown.current.filter(key => present.has(key)), ...keys])] : keys
  return shown.current
}

type Props = {
  keys: string[]
  // size returns the least height of a row in pixels. A row grows with its text.
  size: (key: string) => number
  // sight is called with the keys of the rows that can be seen.
  sight?: (keys: string[]) => void
  label: string
  children: (key: string) => ComponentChildren
}

// List draws only the rows near those that can be seen. The row with the focus stays, wherever it is.
export function List({ keys, size, sight, label, children }: Props) {
  const box = useRef<HTMLUListElement>(null)
  const offset = useMemo(() => signal(0), [])
  const input = useMemo(() => signal({ keys, size }), [])
  input.value = { keys, size }
  // grown has the heights of the rows that need more than their size.
  const grown = useMemo(() => signal(new Map<string, number>()), [])
  // placed has the rows that were measured at the present width.
  const placed = useRef({ width: 0, keys: new Set<string>() })
  const locate = () => {
    if (box.current) offset.value = box.current.getBoundingClientRect().top + scrollY
  }
  const measure = () => {
    // Another width can move the whole list.
    locate()
    const items = [...(box.current?.children ?? [])] as HTMLElement[]
    // A button must not move away under the pointer, so the rows above it wait. New rows and a new width cannot wait.
    const hovered = items.findIndex(item => item.querySelector(':is(button, .button):hover'))
    const heights = new Map(grown.value)
    let changed = false
    const known = placed.current.width === innerWidth ? placed.current.keys : new Set<string>()
    placed.current = { width: innerWidth, keys: new Set(items.map(item => item.dataset.key!)) }
    for (const [index, item] of items.entries()) {
      const key = item.dataset.key!
      if (index < hovered && known.has(key)) continue
      if (item.offsetHeight > input.value.size(key)) heights.set(key, item.offsetHeight)
      else heights.delete(key)
      changed ||= heights.get(key) !== grown.value.get(key)
    }
    if (changed) grown.value = heights
  }
  // An observer must not add rows while it reports.
  const measureSoon = () => requestAnimationFrame(measure)
  const layout = useMemo(
    () =>
      computed(() => {
        let end = 0
        const ends = input.value.keys.map(key => (end += Math.max(input.value.size(key), grown.value.get(key) ?? 0)))
        return { ends, end }
      }),
    [],
  )
  useLayoutEffect(locate)
  const { ends, end } = layout.value
  const from = top.value - offset.value,
    margin = 400
  const first = Math.max(
    0,
    ends.findIndex(at => at > from - margin),
  )
  let last = first
  while (last < keys.length && (ends[last - 1] ?? 0) < from + screen.value.height + margin) last++
  const drawn = keys.slice(first, last)
  const focused = box.current?.contains(document.activeElement) ? document.activeElement?.closest('li')?.dataset.key : undefined
  if (focused !== undefined && !drawn.includes(focused) && keys.includes(focused)) drawn.push(focused)
  const indexOf = new Map(keys.map((key, index) => [key, index]))

  const seen = drawn.join('\n')
  const report = useRef(0)
  useSignalEffect(() => () => clearTimeout(report.current))
  useLayoutEffect(() => {
    clearTimeout(report.current)
    report.current = window.setTimeout(() => sight?.(seen ? seen.split('\n') : []), 150)
  }, [seen])
  useEffect(() => {
    const observer = new ResizeObserver(measureSoon)
    for (const item of [box.current!, ...box.current!.children]) observer.observe(item)
    return () => observer.disconnect()
  }, [seen])

  return (
    <ul class="list" ref={box} aria-label={label} onPointerOut={measureSoon} style={{ height: `${end}px` }}>
      {drawn.map(key => {
        const index = indexOf.get(key)!
        return (
          <li
            key={key}
            data-key={key}
            aria-setsize={keys.length}
            aria-posinset={index + 1}
            style={{ transform: `translateY(${ends[index - 1] ?? 0}px)`, minHeight: `${size(key)}px` }}
          >
            <Contained>{children(key)}</Contained>
          </li>
        )
      })}
    </ul>
  )
}
