import { Copy } from './parts'

export const Manifest = ({ text, label }: { text: string; label: string }) => (
  <div class="manifest">
    <pre tabIndex={0} aria-label={label}>
      {text}
    </pre>
    <Copy text={text} />
  </div>
)
