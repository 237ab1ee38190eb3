// The tile and the page of a Unit name the tag that is not safe, on a telephone and on a laptop.
import assert from 'node:assert/strict'
import { accessible, inSight, picture, run } from './page.mjs'

const causes = { moving: 'compressor', latched: 'compressor', lost: 'enable', refused: 'enable' }
const labels = { compressor: 'Compressor', enable: 'Heating' }

await run(async page => {
  const go = path =>
    page.evaluate(path => {
      location.hash = `#/site-a/${path}`
    }, path)

  for (const width of [390, 1440]) {
    await page.setViewportSize({ width, height: 700 })
    await go('plant')
    await page.locator('.unit').getByText('idle/enable is On. Interlocks do not stop equipment in Idle.').waitFor()
    for (const [name, tag] of Object.entries(causes)) await page.locator('.unit').getByText(`See ${name}/${tag}.`).waitFor()
    await picture(page, `causes-${width}`)

    for (const [name, tag] of Object.entries(causes)) {
      await go(`unit/${name}`)
      await inSight(page.locator('.why', { hasText: `${name}/${tag}` }))
      await page.locator('.why .value').waitFor()
      assert.deepEqual(await page.locator('.why .value').allTextContents(), [`${labels[tag]}On`])
      assert.match(await page.locator('.title .state').innerText(), /^Held\s+for 2 h.* · NOT SAFE for 3 min/)
      await picture(page, `causes-${name}-${width}`)
    }
    await accessible(page, 'the cause')
  }
  await page.locator('.tag', { hasText: 'refused/enable' }).locator('.not-safe').waitFor()
  assert.equal(await page.locator('.tag .not-safe').count(), 1)
})
