// Keeps the repeat of a click or a key away from a control that the first one has put there.

/** The handlers for the element around all controls. */
export interface RepeatGuard {
  onClickCapture(event: MouseEvent): void;
  onKeyDownCapture(event: KeyboardEvent): void;
}

function drop(event: Event): void {
  event.preventDefault();
  event.stopPropagation();
}

export function repeatGuard(): RepeatGuard {
  let clicked: Element | string | undefined;
  return {
    // The second click of a double click may land on another row, or on a button that confirms. On the same control it counts.
    onClickCapture(event): void {
      const element = (event.target as Element).closest("button, label, [role=row]");
      // A control with an id is the same also after it was drawn anew.
      const control = element?.id || element || undefined;
      if (event.detail < 2) clicked = control;
      else if (control !== clicked) drop(event);
    },
    // Enter moves the focus to another button, which it would press if it is held down.
    onKeyDownCapture(event): void {
      if (event.repeat && event.key === "Enter" && !(event.target instanceof HTMLTextAreaElement)) drop(event);
    },
  };
}
