// A screen that operators can learn: alarms move nothing, priorities differ in shape, tags have words, and steps are steps.
import assert from 'node:assert/strict'
import { accessible, complete, picture, run, settled, step, tidy } from './page.mjs'

// Lists draw only the rows on the screen, so the narrow screens are tall.
const screens = [
  { width: 390, height: 2600 },
  { width: 900, height: 2600 },
  { width: 1280, height: 1600 },
  { width: 1920, height: 1080 },
]
const pages = {
  plant: { path: 'plant', loaded: '.unit .values .value >> nth=4', parts: '.unit, .unit :is(.name, .values b, .do)' },
  unit: {
    path: 'unit/mixing',
    loaded: '.legend :text("0 to 100")',
    parts:
      '.commands :is(.STOP, .ABORT), .module, .tag, .key b, .tag :is(.trend, .control, b), .plot, .timeline, .conditions :is(button, b)',
  },
  devices: { path: 'devices', loaded: '.device >> nth=1', parts: '.device, .device .name' },
}

await run(async page => {
  const go = path =>
    page.evaluate(path => {
      location.hash = `#/site-a/${path}`
    }, path)
  const placesOf = parts =>
    page.evaluate(async selector => {
      // A busy machine can interrupt the connection for a moment.
      for (let calm = 0; calm < 6; calm = document.querySelector('.outdated') ? 0 : calm + 1) await new Promise(requestAnimationFrame)
      return [...document.querySelectorAll(selector)].map(one => {
        const { x, y } = one.getBoundingClientRect()
        return `${one.closest('li')?.dataset.key ?? ''} ${one.classList[0] ?? one.localName} at ${Math.round(x)}, ${Math.round(y)}`
      })
    }, `nav a, .count, .sound, ${parts}`)
  const inspectPages = async (state, look) => {
    const places = {}
    for (const [name, { path, loaded, parts }] of Object.entries(pages)) {
      await go(path)
      for (const screen of screens) {
        await page.setViewportSize(screen)
        await page.locator(loaded).first().waitFor()
        await look?.[name]?.()
        await complete(page, name, [screen.width])
        places[`${name} at ${screen.width}`] = await placesOf(parts)
        await picture(page, `${state}-${name}-${screen.width}`)
      }
    }
    return places
  }

  // A tag without a history has a curve of the full width after a few seconds.
  await page.setViewportSize({ width: 1440, height: 540 })
  const newCurve = page.locator('.key', { hasText: 'cartons' }).locator('.last')
  await page.waitForFunction(line => line.getAttribute('d').split('L').length > 4, await newCurve.elementHandle())
  assert.equal(await newCurve.evaluate(line => Math.round(line.getBBox().x)), 0)

  const atRest = await inspectPages('rest')

  await go('unit/mixing')
  await page.locator('.tag', { hasText: 'Feed pump' }).getByText('On', { exact: true }).waitFor()
  const commands = await page.locator('.commands > *').evaluateAll(all => all.map(one => one.offsetLeft))
  assert.equal(new Set(commands).size, 3, 'HOLD, STOP and ABORT each have a place')
  assert.deepEqual(await page.locator('.module').allTextContents(), ['Feed pump and inlet valve feed', 'Mixing tank tank'])
  await page.getByText('Trips if tank/PT101_PV is above 4').waitFor()

  // The valve has opened for a moment, and later for good. The time of neither is known, so each is a box as wide as its 10 s.
  const valve = page.locator('.lane', { hasText: 'Inlet valve' }).getByText('0 to 100')
  await valve.waitFor()
  for (const name of ['tank/LT101_PV', 'tank/PT101_PV', 'feed/P101_RUN']) await page.getByLabel(`Remove ${name} from the chart`).click()
  // Both paths are read at once, because the axis moves.
  const [line, band] = await page.locator('.plot :is(.last, .band)').evaluateAll(all => all.map(one => one.getAttribute('d')).reverse())
  const ends = [...line.matchAll(/[ML]([-\d.]+)/g)].map(found => found[1])
  const boxes = [...band.matchAll(/M([-\d.]+) [\d.]+H([-\d.]+)/g)].map(found => found.slice(1))
  assert.deepEqual(boxes, [ends.slice(1, 3), ends.slice(4, 6)])
  assert.doesNotMatch(line, /V/)

  await step('fault')
  const advice = 'Make the equipment safe locally.'
  // The advice needs no scrolling, and is on the red ground.
  const urgent = async place => {
    const text = page.locator(place).getByText(advice)
    await text.waitFor()
    const hidden = await text.evaluate(one => one.getBoundingClientRect().bottom - one.closest('.unsafe').getBoundingClientRect().bottom)
    assert.ok(hidden <= 1, `${hidden} pixels of the advice in ${place} are out of sight`)
  }
  const inAlarm = await inspectPages('alarm', {
    plant: async () => {
      await page.locator('.unit .hatched').first().waitFor()
      await page.locator('.unit', { hasText: 'Holding' }).waitFor()
      await page.getByRole('list', { name: 'Alarms that affect no Unit' }).getByText('edge-1 does not answer').waitFor()
      await urgent('.unit')
      await urgent('.banner')
    },
    unit: async () => {
      await page.locator('.tag .hatched').first().waitFor()
      await page.getByText('pump has no current value for 2 tags.').waitFor()
      assert.deepEqual(await page.locator('.tag .cause summary').allTextContents(), ['Failed or out of range.'])
      await page.getByText('write Off to feed/P101_RUN').waitFor()
      await urgent('.now')
    },
    devices: async () => {
      const failed = page.locator('.device', { hasText: 'Fault' })
      await settled(page)
      const [mark, name] = await Promise.all(['.mark', '.name'].map(part => failed.locator(part).boundingBox()))
      assert.ok(mark.x < name.x && Math.abs(mark.y - name.y) < 10, 'the sign of a device is before its name')
    },
  })
  for (const [where, places] of Object.entries(atRest)) {
    const moved = inAlarm[where].flatMap((place, index) => (place === places[index] ? [] : [`${places[index]} → ${place}`]))
    assert.deepEqual(moved, [], `the alarm has moved these parts of ${where}`)
    assert.equal(inAlarm[where].length, places.length, where)
  }

  const shapes = await page.locator('.counts .shape').evaluateAll(all => all.map(one => one.getAttribute('points')))
  assert.equal(new Set(shapes).size, 3)
  assert.deepEqual(await page.locator('.count').allTextContents(), ['1 High', '4 Medium', '1 Low'])

  await go('plant')
  await page.setViewportSize({ width: 1440, height: 540 })
  await page.locator('.spark').nth(5).waitFor()
  await tidy(page)
  await page.setViewportSize(screens.at(-1))

  await go('alarms')
  await page.locator('.alarm', { hasText: 'Pressure in the tank is above 3 bar.' }).getByText('tank/PT101_PV').waitFor()
  await page.getByText('suppresses 1 alarm').click()
  await page.getByText('Flow has no value').waitFor()
  assert.equal(await page.locator('.alarm', { hasText: 'NOT SAFE' }).getByRole('button', { name: 'Shelve' }).count(), 0)
  await page.getByRole('list', { name: 'Alarms, the most urgent first' }).getByText('edge-1 does not answer').waitFor()
  assert.equal(await page.locator('.alarm', { hasText: 'edge-1' }).count(), 1)
  await picture(page, 'alarm-alarms-1920')

  await go('machines')
  await page.locator('tr', { hasText: /control plane.*Talos v1.13.9.*Kubernetes v1.35.2/ }).waitFor()
  await picture(page, 'alarm-machines-1920')

  await go('unit/mixing')
  await urgent('.now')
  await accessible(page, 'a Unit in an alarm')
})
