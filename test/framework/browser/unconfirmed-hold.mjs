// The cluster does not answer HOLD. The page advises to stop the equipment locally.
import { run, step } from './page.mjs'

await run(async page => {
  await page.getByRole('button', { name: 'HOLD dosing' }).click()
  await page.getByRole('alert').filter({ hasText: 'stop the equipment locally' }).waitFor()
  await step('answer')
})
