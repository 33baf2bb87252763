// One gesture changes the cluster at most once (ui_44).
//
// Disabling a button while its request is in flight is not enough, because a broker answers sooner than the second half of a double click
// arrives. That click would produce the record again, or press the button that has taken the place of the first one.

/** Drops the later clicks of a double click on anything within an element with the attribute `data-writes`. */
export function dropRepeatedClick(event) {
  if (event.detail < 2 || !event.target.closest('[data-writes]')) return;
  event.preventDefault();
  event.stopPropagation();
}

/** Drops the repeats of a held Enter key. Each would press the button again, or submit the dialog that the button has opened. */
export function dropRepeatedEnter(event) {
  if (!event.repeat || event.key !== 'Enter' || event.target.matches('textarea')) return;
  event.preventDefault();
  event.stopPropagation();
}
