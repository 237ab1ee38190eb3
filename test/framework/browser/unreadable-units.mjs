// The user may not list the Units of the site. The page does not claim that all is well.
import assert from 'node:assert/strict'
import { run } from './page.mjs'

await run(async page => {
  await page.getByText('The Units of site-a are not known.').waitFor()
  assert.equal(await page.getByText(/no Unit( of|\.)/i).count(), 0)
})
