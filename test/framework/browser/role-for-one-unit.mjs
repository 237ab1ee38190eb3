// The Role of this user names one Unit and one of its permissions. The page offers exactly that.
import assert from 'node:assert/strict'
import { picture, run } from './page.mjs'

await run(async page => {
  await page.getByRole('link', { name: 'START mixing' }).waitFor()
  await picture(page, 'named')
  assert.deepEqual(await page.locator('main').locator('button, .button').allTextContents(), ['START'])
  await page.locator('.unit').getByRole('link', { name: 'drying' }).click()
  await page.locator('.title', { hasText: 'drying' }).waitFor()
  assert.equal(await page.locator('main').locator('button:not(.trend, .chart *), .button').count(), 0)
})
