// A laptop shows 12 Units with their values, and an alarm moves none of their buttons.
import assert from 'node:assert/strict'
import { complete, picture, run, step, tidy } from './page.mjs'

const screen = { width: 1366, height: 680 }

await run(
  async page => {
    const buttons = async () => {
      await complete(page, 'the plant', [screen.width])
      return page.locator('.unit .do').evaluateAll(all => all.map(one => Math.round(one.getBoundingClientRect().bottom)))
    }
    await page.locator('.unit:has(.value)').nth(11).waitFor()
    const atRest = await buttons()
    assert.equal(atRest.filter(bottom => bottom <= screen.height).length, 12)

    await step('fault')
    await page.locator('.unit', { hasText: 'is above 70 °C' }).waitFor()
    assert.deepEqual(await buttons(), atRest)
    await picture(page, 'laptop')
    await page.setViewportSize({ width: 1440, height: 900 })
    await page.locator('.unit .gauge').nth(23).waitFor()
    await tidy(page)

    // A page opens at its top, with the header in sight.
    await page.getByRole('link', { name: 'Devices' }).click()
    await page.locator('.device').first().waitFor()
    assert.equal(await page.evaluate(() => scrollY), 0)
  },
  { viewport: screen },
)
