// The cluster does not respond to HOLD. The page advises to stop the equipment locally. It does not if the Unit has just ended its run.
import assert from 'node:assert/strict'
import { inSight, pictures, run, step } from './page.mjs'

await run(async page => {
  await page.getByRole('button', { name: 'HOLD palletizer' }).click()
  assert.doesNotMatch(await page.getByRole('alert').filter({ hasText: 'HOLD is not allowed' }).textContent(), /locally/)
  await page.getByRole('button', { name: 'Close' }).click()

  await page.getByRole('button', { name: 'HOLD dosing' }).click()
  const warning = page.getByRole('alert').filter({ hasText: /^HOLD dosing: sent.*stop the equipment locally/ })
  await warning.waitFor()
  // The warning outlasts its button, which goes with the layout.
  await pictures(page, 'unconfirmed-hold')
  await page.setViewportSize({ width: 390, height: 640 })
  await inSight(warning)
  await page.setViewportSize({ width: 1440, height: 700 })
  await inSight(warning)
  await step('answer')
  await page.getByRole('status').getByText('HOLD dosing: done.').waitFor()
  assert.equal(await warning.count(), 0)
})
