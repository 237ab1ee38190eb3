// The tile and the page of a Unit name the tag that is not safe, on a telephone and on a laptop.
import assert from 'node:assert/strict'
import { accessible, inSight, picture, run } from './page.mjs'

const causes = { moving: ['compressor'], latched: ['compressor', 'enable'], lost: ['enable'], refused: ['enable'] }
const labels = { compressor: 'Compressor', enable: 'Heating' }
const listed = name => causes[name].map(tag => `${name}/${tag}`).join(', ')

await run(async page => {
  const go = path =>
    page.evaluate(path => {
      location.hash = `#/site-a/${path}`
    }, path)

  for (const width of [390, 1440]) {
    await page.setViewportSize({ width, height: 700 })
    await go('plant')
    const idle = page.locator('.unit', { hasText: 'Outside the safe state: idle/compressor is On, idle/enable is On.' })
    await idle.waitFor()
    // Only a large tile shows blockers.
    if (width > 390) await idle.getByText('Not ready – the door is open.').waitFor()
    for (const name of Object.keys(causes))
      await page
        .locator('.unit')
        .getByText(`See ${listed(name)}.`)
        .waitFor()
    await picture(page, `causes-${width}`)
    await go('unit/idle')
    await inSight(page.getByText('idle/enable is On. Interlocks do not stop equipment in Idle.'))
    await picture(page, `causes-idle-${width}`)

    for (const [name, tags] of Object.entries(causes)) {
      await go(`unit/${name}`)
      await inSight(page.locator('.why', { hasText: listed(name) }))
      await page.locator('.why .value').first().waitFor()
      const marked = tags.map(tag => `${labels[tag]}On`)
      assert.deepEqual(await page.locator('.why .value').allTextContents(), marked)
      assert.match(await page.locator('.title .state').innerText(), /^Held\s+for 2 h.* · NOT SAFE for \d+ min/)
      await picture(page, `causes-${name}-${width}`)
    }
    await accessible(page, 'the cause')
  }
  await page.locator('.tag', { hasText: 'refused/enable' }).locator('.not-safe').waitFor()
  assert.equal(await page.locator('.tag .not-safe').count(), 1)
})
