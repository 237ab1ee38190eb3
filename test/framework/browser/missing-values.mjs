// The server has no capacity for tag watches. The page says so, and recovers without a reload.
import { run, step } from './page.mjs'

await run(async page => {
  const flag = page.getByText('values missing')
  await flag.waitFor()
  await page.getByText('No room for more watches').waitFor()
  await step('room')
  await flag.waitFor({ state: 'detached' })
})
