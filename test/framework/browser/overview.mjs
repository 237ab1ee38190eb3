// 50 Units on one screen. Neither an alarm nor a filter moves a tile, and nothing urgent is out of sight, also on a telephone.
import assert from 'node:assert/strict'
import { accessible, inSight, picture, run, settled, step } from './page.mjs'

const screen = { width: 1920, height: 1080 }
const telephone = { width: 390, height: 844 }

await run(
  async page => {
    const tile = name => page.locator('.unit:not(.vacant)', { has: page.getByRole('link', { name, exact: true }) })
    const banner = page.locator('.banner')
    const places = async () => {
      await settled(page)
      return page.locator('.unit').evaluateAll(all => all.map(one => one.getBoundingClientRect().toJSON()))
    }

    await page
      .locator('.value', { hasText: /Flow[\d.]+ m³\/h/ })
      .nth(49)
      .waitFor()
    await banner.getByText('No alarm is active in site-a.').waitFor()
    const atRest = await places()
    assert.equal(atRest.filter(({ right, bottom }) => right <= screen.width && bottom <= screen.height).length, 50)
    assert.equal(await page.locator('.value').count(), 50)
    assert.equal(await page.locator('.unit :is(button, .button)').count(), 0)
    const areas = await page.locator('.area h2').allTextContents()
    assert.deepEqual(areas, [...new Set(areas)])
    assert.equal(areas.length, 6)
    await picture(page, 'fifty-at-rest')

    await step('fault')
    await banner.getByText('5 abnormal Units').waitFor()
    await tile('homogenizer').getByText('has not stopped').waitFor()
    assert.deepEqual(await places(), atRest)
    assert.match(await page.locator('.states').textContent(), /Running 40Idle 7Held 2MANUAL 1NOT SAFE 1/)
    await tile('homogenizer').getByRole('link', { name: 'CLEAR homogenizer' }).waitFor()
    await accessible(page, 'fifty Units')
    await picture(page, 'fifty-in-alarm')

    // Without colours, these differ by their sign, frame or pattern.
    const looks = ['filler-1', 'filler-4', 'pasteurizer', 'separator', 'boiler', 'homogenizer'].map(name =>
      tile(name).evaluate(one => {
        const { outlineStyle, backgroundImage } = getComputedStyle(one)
        return [one.querySelector('.unit-state svg').innerHTML, outlineStyle, backgroundImage.replace(/rgba?\(.*?\)/g, '')].join()
      }),
    )
    assert.equal(new Set(await Promise.all(looks)).size, looks.length)

    // A search never hides an unsafe Unit. The banner leads to the other abnormal ones.
    await page.getByLabel('Search Units').fill('silo')
    await tile('boiler').waitFor({ state: 'detached' })
    assert.equal(await page.locator('.unit:not(.vacant)').count(), 11)
    assert.deepEqual(await places(), atRest)
    await banner.getByText('5 abnormal Units').click()
    await tile('boiler').waitFor()
    assert.equal(await page.locator('.unit:not(.vacant)').count(), 5)
    assert.deepEqual(await places(), atRest)
    await page.getByLabel('Only abnormal').uncheck()

    await page.setViewportSize(telephone)
    await page.mouse.wheel(0, 1500)
    await inSight(banner.locator('.sentence', { hasText: /has not stopped.*then send CLEAR/ }))
    assert.equal(await banner.getByRole('link', { name: 'CLEAR homogenizer' }).count(), 0)
    await picture(page, 'fifty-in-alarm-390')

    // The banner advances to the longest messages. NOT SAFE stays in sight, also on another page.
    const beforeLongest = await places()
    await step('acknowledge')
    await banner.getByText('Hurry').waitFor()
    assert.deepEqual(await places(), beforeLongest)
    await page.setViewportSize(screen)
    await page.evaluate(() => scrollTo(0, 0))
    await inSight(banner.locator('.sentence', { hasText: 'Hurry' }))
    assert.deepEqual(await places(), atRest)
    await page.setViewportSize(telephone)
    await page.getByRole('link', { name: 'Devices' }).click()
    await inSight(banner.locator('.sentence', { hasText: /is above 70 °C.*Hurry/ }))
    await inSight(banner.locator('.unsafe').getByText('NOT SAFE'))
    await inSight(banner.getByText('5 abnormal Units'))
    await picture(page, 'longest-alarm-390')
  },
  { viewport: screen },
)
