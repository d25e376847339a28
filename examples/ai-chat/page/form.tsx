// The form for a question and its photo.

import { convertFileListToFileUIParts, type FileUIPart, isFileUIPart, isTextUIPart } from "ai";
import type { ReactNode, Ref } from "react";
import { maxPhotoBytes, photoRule, photoTypes } from "../types";
import type { Unsent } from "./use-shared-chat";

/** Draft has the `id` of a failed question until the user changes it, so that it is stored only once. */
export interface Draft {
  id?: string;
  messageId?: string;
  /** The answers that an edit removes, as they were when the user began it. */
  removes?: string[];
  text: string;
  files: FileUIPart[];
  /** The question must not leave without the photo that the user has chosen. */
  photo?: "reading" | "refused";
}

export function draftOf({ id, messageId, removes, parts }: Partial<Unsent> = {}): Draft {
  const texts = parts?.filter(isTextUIPart).map(({ text }) => text) ?? [];
  return { id, messageId, removes, text: texts.join("\n"), files: parts?.filter(isFileUIPart) ?? [] };
}

interface Props {
  draft: Draft;
  inputRef: Ref<HTMLInputElement>;
  isSending: boolean;
  onChange(change: (typed?: Draft) => Draft): void;
  onSubmit(): void;
  children: ReactNode;
}

export function Form({ draft, inputRef, isSending, onChange, onSubmit, children }: Props) {
  const { removes = [] } = draft;
  const later = removes.length - 1;

  function change(fields: Partial<Draft>) {
    onChange((typed = draft) => ({ ...typed, ...fields, id: undefined }));
  }

  async function attach(input: HTMLInputElement) {
    change({ photo: "reading" });
    const files = await readPhotos(input.files!).catch(() => null);
    input.value = "";
    change(files ? { files, photo: undefined } : { photo: "refused" });
  }

  return (
    <form onSubmit={(event) => (event.preventDefault(), onSubmit())}>
      <input
        ref={inputRef}
        aria-label="Question"
        placeholder="Count to 3000 at 80 a second"
        value={draft.text}
        readOnly={isSending}
        onChange={(event) => change({ text: event.target.value })}
      />
      {children}
      {removes.length > 0 && (
        <p className="removal">
          This replaces the question and its answer.{" "}
          {later > 0 && (
            <label key={removes.join()}>
              <input type="checkbox" required /> Delete {later} later {later === 1 ? "question" : "questions"} too
            </label>
          )}
        </p>
      )}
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
      {draft.photo === "refused" && (
        <p>
          <span role="alert">{photoRule}</span>
          <button type="button" onClick={() => change({ photo: undefined })}>Go without it</button>
        </p>
      )}
    </form>
  );
}

async function readPhotos(files: FileList): Promise<FileUIPart[]> {
  for (const file of files) {
    if (!photoTypes.includes(file.type) || file.size > maxPhotoBytes) throw new Error(photoRule);
    (await createImageBitmap(file)).close(); // the type comes from the file's name, and proves nothing
  }
  return convertFileListToFileUIParts(files);
}
