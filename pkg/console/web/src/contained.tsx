import type { ComponentChildren } from 'preact'
import { useEffect, useErrorBoundary } from 'preact/hooks'

// retryAfter is the time after which a part that has failed is drawn again. Its data may have changed.
const retryAfter = 3000

// Contained keeps an error in its children from reaching the rest of the page. instead follows the message.
export function Contained({ children, instead }: { children: ComponentChildren; instead?: ComponentChildren }) {
  const [error, retry] = useErrorBoundary(cause => console.error(cause))
  useEffect(() => {
    if (!error) return
    const timer = setTimeout(retry, retryAfter)
    return () => clearTimeout(timer)
  }, [error])
  if (!error) return <>{children}</>
  return (
    <p class="warning failed-part">
      This part of the page cannot be shown: {String(error.message ?? error)}. {instead}
    </p>
  )
}
