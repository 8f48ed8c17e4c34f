/** Tells the user what has failed. */
import { X } from 'lucide-react';
import { useEffect, useState } from 'react';
import { texts } from './texts';

let show: (message: string) => void;

export const report = (error: Error) => show(texts.error(error));

export function Notice() {
  const [message, setMessage] = useState('');
  useEffect(() => {
    show = setMessage;
  }, []);
  if (!message) return null;
  return (
    <p className="notice" role="alert">
      {message}
      <button aria-label={texts.close} onClick={() => setMessage('')}>
        <X />
      </button>
    </p>
  );
}
