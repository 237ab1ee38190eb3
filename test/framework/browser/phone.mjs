// A telephone shows four Units at once. Their buttons look like all other buttons.
import assert from 'node:assert/strict'
import { inSight, picture, run } from './page.mjs'

await run(
  async page => {
    const buttons = page.locator('.unit :is(button, .button)')
    await page.locator('.unit:has(.value)').nth(3).waitFor()
    assert.equal(await buttons.count(), 4)
    const lookOf = button =>
      button.evaluate(one => {
        const { color, borderColor, backgroundColor } = getComputedStyle(one)
        return { color, borderColor, backgroundColor }
      })
    for (const button of await buttons.all()) {
      await inSight(button)
      assert.deepEqual(await lookOf(button), await lookOf(page.locator('.sound')))
    }
    await picture(page, 'phone')
  },
  { viewport: { width: 390, height: 844 } },
)
