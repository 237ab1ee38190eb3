// Long numbers stay whole and long names cover nothing, on tiles of each size and on the page of a Unit.
import assert from 'node:assert/strict'
import { complete, picture, run } from './page.mjs'

const widths = [360, 390, 768, 1152, 1440, 1920]

await run(async page => {
  const look = async name => {
    for (const width of widths) {
      await complete(page, name, [width], '.hidden, .one-line > small')
      const outside = await page
        .locator('.condition > *, .limit-name, .limit-mark')
        .evaluateAll(all =>
          all
            .filter(one => one.getBoundingClientRect().right > one.closest('.value, .plot').getBoundingClientRect().right + 1)
            .map(one => one.textContent),
        )
      assert.deepEqual(outside, [], `these names leave their box in ${name} at ${width} pixels`)
      await picture(page, `numbers-${name}-${width}`)
    }
  }

  // Lists draw only the rows on the screen. On a low screen, the tiles are smaller.
  for (const height of [3000, 800]) {
    await page.setViewportSize({ width: 1920, height })
    await page.locator('.unit:has(.value)').nth(5).waitFor()
    await look(`plant-${await page.locator('.unit').count()}-${height}`)
  }

  await page.setViewportSize({ width: 1920, height: 3000 })
  for (const index of [0, 3]) {
    await page.evaluate(index => (location.hash = `#/site-a/unit/compressed-air-station-of-the-northern-building-${index}`), index)
    await page.locator('.tag', { hasText: `building-${index}/setpoint` }).waitFor()
    await page.locator('.limit-mark').first().waitFor()
    await look(`unit-${index}`)
  }
})
