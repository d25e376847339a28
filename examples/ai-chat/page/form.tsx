// The form for a question and its photo.

import { convertFileListToFileUIParts, type FileUIPart, isFileUIPart, isTextUIPart } from "ai";
import { type ReactNode, useState } from "react";
import { maxPhotoBytes, photoRule, photoTypes } from "../types";
import type { Unsent } from "./use-shared-chat";

/** Draft has the `id` of a failed question until the user changes it, so that it is stored only once. */
export interface Draft {
  id?: string;
  messageId?: string;
  text: string;
  files: FileUIPart[];
}

export function draftOf({ id, messageId, parts }: Partial<Unsent> = {}): Draft {
  const texts = parts?.filter(isTextUIPart).map(({ text }) => text) ?? [];
  return { id, messageId, text: texts.join("\n"), files: parts?.filter(isFileUIPart) ?? [] };
}

interface Props {
  draft: Draft;
  isEdit: boolean;
  isSending: boolean;
  onChange(change: (typed?: Draft) => Draft): void;
  onSubmit(): void;
  children: ReactNode;
}

export function Form({ draft, isEdit, isSending, onChange, onSubmit, children }: Props) {
  const [photoError, setPhotoError] = useState<string>();

  function change(fields: Partial<Draft>) {
    setPhotoError(undefined);
    onChange((typed = draft) => ({ ...typed, ...fields, id: undefined }));
  }

  async function attach(input: HTMLInputElement) {
    const isAllowed = [...input.files!].every(({ type, size }) => photoTypes.includes(type) && size <= maxPhotoBytes);
    const files = isAllowed && (await convertFileListToFileUIParts(input.files!).catch(() => null));
    input.value = "";

    if (files) change({ files });
    else setPhotoError(isAllowed ? "The photo cannot be read." : photoRule);
  }

  return (
    <form onSubmit={(event) => (event.preventDefault(), onSubmit())}>
      {isEdit && (
        <p>
          This replaces the question and all later messages.
          <button type="button" onClick={() => onChange(() => draftOf())}>Cancel</button>
        </p>
      )}
      <input
        aria-label="Question"
        placeholder="Count to 3000 at 80 a second"
        value={draft.text}
        readOnly={isSending}
        onChange={(event) => change({ text: event.target.value })}
      />
      {children}
      <p>
        {draft.files.length === 0 ? (
          <label>
            Photo, up to 5 MB{" "}
            <input type="file" accept={photoTypes.join()} disabled={isSending} onChange={(e) => attach(e.target)} />
          </label>
        ) : (
          <>
            <span className="photo">{draft.files.map(({ filename }) => filename ?? "Photo").join(", ")}</span>
            <button type="button" onClick={() => change({ files: [] })}>Remove</button>
          </>
        )}
      </p>
      {photoError && <p role="alert">{photoError}</p>}
    </form>
  );
}
