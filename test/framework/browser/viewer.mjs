// A user who may only look sees no button that does something.
import assert from 'node:assert/strict'
import { picture, run } from './page.mjs'

await run(async page => {
  await page.locator('.unit', { hasText: 'mixing' }).waitFor()
  for (const path of ['plant', 'unit/mixing', 'devices/pump', 'machines', 'alarms', 'journal']) {
    await page.evaluate(path => {
      location.hash = `${location.hash.split('/').slice(0, 2).join('/') || '#/'}/${path}`
    }, path)
    if (path.startsWith('devices')) await page.getByRole('button', { name: 'Make a tag' }).waitFor()
    await page.waitForTimeout(1000)
    await picture(page, `viewer-${path.split('/')[0]}`)
    const actions = await page.locator('main').locator('button:not(.trend, .chart *, .filter *), .button').allTextContents()
    // This one only shows a manifest.
    assert.deepEqual(actions, path.startsWith('devices') ? ['Make a tag'] : [], `a viewer is offered these on ${path}`)
  }
})
