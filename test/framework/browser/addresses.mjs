// No address, and no error in a part of a page, takes away the banner, HOLD or the other pages.
import assert from 'node:assert/strict'
import { inSight, pictures, run } from './page.mjs'

// random returns the same numbers for each seed.
let state = Number(process.env.SEED ?? 1)
const random = below => ((state = (Math.imul(state, 1664525) + 1013904223) >>> 0) % (below * 65536)) >>> 16
const pick = list => list[random(list.length)]

const odd = [
  '',
  '50%',
  '%',
  '%E0%A4%A',
  '%00',
  '..',
  'a/b',
  'A B',
  'constructor',
  '__proto__',
  '<b>',
  '-1',
  '1e99',
  'NaN',
  '99999999999999999',
]
odd.push('8640000000000000', '253402300800000', '1.5', 'ä😀', '?', '#', '&', 'a,b=c', '\\', 'x'.repeat(70_000))
const part = valid => (random(2) ? pick(valid) : pick(odd))
const filters = {
  since: ['1700000000000'],
  before: ['1'],
  unit: ['dosing'],
  type: ['Alarm'],
  run: ['r'],
  user: ['bob'],
  batch: ['b'],
  do: ['STOP'],
}

function randomAddress() {
  const site = random(5) ? 'site-a' : pick(odd)
  const page = random(5) ? pick(['plant', 'unit', 'devices', 'machines', 'alarms', 'journal']) : pick(odd)
  const query = Object.entries(filters).flatMap(([name, valid]) => (random(4) ? [] : [`${name}=${part(valid)}`]))
  return `#/${site}/${page}/${part(['dosing', 'pump'])}?${query.join('&')}`
}

await run(async (page, problems) => {
  const hold = page.getByRole('button', { name: 'HOLD dosing' })
  const open = async hash => {
    await page.evaluate(hash => new Promise(done => (addEventListener('hashchange', done, { once: true }), (location.hash = hash))), hash)
    await page.getByText(/^Reading /).waitFor({ state: 'detached' })
  }
  const survives = async where => {
    await page
      .locator('.banner')
      .getByText(/mixing is held|Check the name of the site/)
      .waitFor()
    assert.deepEqual(await page.locator('.failed-part, .outage').allTextContents(), [], where)
    assert.notEqual(await page.locator('main').innerText(), '', where)
    await open('#/site-a/plant')
    await hold.waitFor()
  }

  for (const [hash, ignored] of Object.entries({
    '#/site-a/journal?since=99999999999999999': 'since',
    '#/site-a/alarms/50%': 'name',
    '#/site-a/constructor': 'page',
    '#/Site A/unit/dosing': 'site',
  })) {
    await open(hash)
    await page.getByText(`are ignored: ${ignored}.`).waitFor()
    if (ignored === 'since') await pictures(page, 'bad-address')
    await survives(hash)
  }
  await open('#/site-aa/alarms')
  await page.locator('.banner').getByText('site-aa has no Units, devices or machines.').waitFor()
  await open('#/site-a/devices/pumpp')
  await page.getByText('The device pumpp does not exist').waitFor()
  for (let i = 0; i < (process.env.ALL_CASES ? 400 : 30); i++) {
    const hash = randomAddress()
    await open(hash)
    if (i % 10 === 0) await page.reload()
    await page.locator('.banner').waitFor()
    await page.getByText(/^Reading /).waitFor({ state: 'detached' })
    await survives(hash.slice(0, 300))
  }

  // The views of places that the user has left arrive late. Then the console sends data that a page cannot draw.
  let late = null
  let spoil = () => {}
  await page.routeWebSocket(/live$/, socket => {
    socket.connectToServer().onMessage(message => {
      const update = JSON.parse(message)
      spoil(update)
      const send = () => socket.send(JSON.stringify(update))
      if (late) late.push(Object.assign(send, { place: update.place }))
      else send()
    })
  })
  await page.reload()
  await hold.waitFor()
  late = []
  for (const view of ['journal', 'unit/dosing']) {
    await page.evaluate(hash => (location.hash = hash), `#/site-a/${view}`)
    while (!late.some(({ place }) => view.startsWith(place?.view))) await page.waitForTimeout(20)
  }
  for (const send of late) await Promise.all([send(), page.waitForTimeout(50)])
  late = null
  await page.locator('.title').waitFor()
  await survives('late views')
  assert.deepEqual(problems, [])

  for (const [view, spoiled] of [
    ['unit/dosing', update => update.head && delete update.head.history],
    ['unit/dosing', update => update.head && (update.head.commands = 1)],
    ['unit/dosing', update => update.head && (update.head = { failure: 'internal error in view.Unit' })],
    ['plant', update => update.rows?.dosing && (update.rows.dosing.values = 1)],
    ['plant', update => update.head && (update.head.notices = 1)],
  ]) {
    await open('#/site-a/devices')
    spoil = spoiled
    await open(`#/site-a/${view}`)
    await page.locator('.failed-part').first().waitFor()
    await inSight(page.locator('.banner').getByText('mixing is held'))
    await (view === 'plant' ? hold : page.getByRole('button', { name: 'HOLD', exact: true })).waitFor()
    spoil = () => {}
    await open('#/site-a/alarms')
    await page.getByRole('heading', { name: 'Alarms' }).waitFor()
    await survives(view)
  }
  problems.length = 0

  await page.goto(new URL('/?cluster=elsewhere', page.url()).href)
  await page.getByText('The kubeconfig has no context elsewhere.').waitFor()
  await page.getByRole('link', { name: 'Open the default cluster.' }).click()
  await hold.waitFor()
})
