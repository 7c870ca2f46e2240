/** Import this before a broker is opened. WebAssembly memory never shrinks, so its size is the peak so far. */
let memory;
for (const name of ["instantiate", "instantiateStreaming"]) {
  const instantiate = WebAssembly[name];
  WebAssembly[name] = async (...given) => {
    const made = await instantiate(...given);
    memory = (made.instance ?? made).exports.memory;
    return made;
  };
}

export const wasmBytes = () => memory.buffer.byteLength;
