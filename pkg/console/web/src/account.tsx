// Who uses the shared console.
import { useSignal } from '@preact/signals'
import { admission, enrol, logInBeside, logInHere, offeredStation } from './admission'
import { logOut } from './connection'
import type { Account } from './model'

// Visitors shows under whose name the page acts.
export function Visitors({ of }: { of: Account }) {
  return (
    <span class="account">
      <span class="name" title={of.person && of.station && `At station ${of.station}`}>
        {of.person ?? `Station ${of.station}`}
      </span>
      {of.person ? (
        <button type="button" onClick={logOut}>
          Log out
        </button>
      ) : (
        admission.value?.hasProvider && (
          <button type="button" onClick={logInBeside}>
            Log in
          </button>
        )
      )}
    </span>
  )
}

// Gate is the whole page while the console refuses it.
export function Gate() {
  return (
    <main class="gate">
      <h1>fieldplane</h1>
      <p role="alert">{admission.value!.refusal}</p>
      {admission.value!.hasProvider && (
        <button type="button" onClick={logInHere}>
          Log in
        </button>
      )}
    </main>
  )
}

// Offer asks before a link makes the browser a station. A link of a stranger would show the stranger's site in place of the plant.
export function Offer() {
  const problem = useSignal('')
  return (
    <main class="gate">
      <h1>Make this browser the station {offeredStation.value}?</h1>
      <p>It will then show that site without a login. Continue only if your administrator has given you this link for this screen.</p>
      <p role="alert">{problem.value}</p>
      <div class="buttons">
        <button type="button" onClick={async () => (problem.value = await enrol())}>
          Enrol this screen
        </button>
        <button type="button" onClick={() => (offeredStation.value = '')}>
          Cancel
        </button>
      </div>
    </main>
  )
}
