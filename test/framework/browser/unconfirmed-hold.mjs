// The cluster does not respond to HOLD. The page advises to stop the equipment locally. It does not if the Unit has just ended its run.
import assert from 'node:assert/strict'
import { run, step } from './page.mjs'

await run(async page => {
  await page.getByRole('button', { name: 'HOLD palletizer' }).click()
  assert.doesNotMatch(await page.getByRole('alert').filter({ hasText: 'HOLD is not allowed' }).textContent(), /locally/)
  await page.getByRole('button', { name: 'Close' }).click()

  await page.getByRole('button', { name: 'HOLD dosing' }).click()
  await page.getByRole('alert').filter({ hasText: 'stop the equipment locally' }).waitFor()
  await step('answer')
})
