import 'dart:async';
import 'dart:convert';

import 'package:skein_client/skein_client.dart';

import 'scene.dart';

/// Remembers each of its states, and refuses writes above a total size.
final class _SmallStore implements Store {
  _SmallStore([Map<String, String> values = const {}]) : states = [values];

  final List<Map<String, String>> states;
  int capacity = 1 << 30;

  @override
  Future<String?> read(String key) async => states.last[key];

  @override
  Future<void> write(String key, String? value) async {
    final next = {...states.last}..remove(key);
    if (value != null) next[key] = value;
    if (next.values.join().length > capacity) throw Exception('full');
    states.add(next);
  }
}

Future<List<String>> _keysIn(Scene scene, Map<String, String?> values) async {
  final keys = <String>[];
  scene
      .client(store: MemoryStore()..values.addAll(values))
      .join('room', onRestore: (message) => keys.add(message.key));
  await scene.settle();
  return keys;
}

Outgoing _enqueue(SkeinChannel room, Object key, int size) =>
    room.enqueue('message', {'text': 'x' * size}, key: '$key');

final Tests pageTests = {
  'after each write, the store has the queue before or after the change':
      (scene) async {
        final store = _SmallStore();
        final room = scene.client(store: store).join('room');
        final queue = <Outgoing>[];
        String keys() => queue.map((message) => message.key).join(' ');
        for (var step = 0; step < 60 || queue.isNotEmpty; step++) {
          final (before, writes) = (keys(), store.states.length);
          if (step < 60 && step % 3 < 2) {
            queue.add(_enqueue(room, step, step % 7 * 800)..stored.ignore());
          } else {
            queue.removeAt(step * 7 % queue.length).cancel();
          }
          await scene.settle();
          for (final state in store.states.skip(writes)) {
            final found = (await _keysIn(scene, state)).join(' ');
            if (found != before) expect(found, keys());
          }
          expect((await _keysIn(scene, store.states.last)).join(' '), keys());
        }
        expect(store.states.last.keys, <String>[]);
      },
  'stored fails only for the message that does not fit': (scene) async {
    final store = _SmallStore()..capacity = 20000;
    final room = scene.client(store: store).join('room');
    final results = [
      for (final size in [5000, 30000, 10])
        outcome(_enqueue(room, size, size).stored),
    ];
    await scene.settle();
    expect(results.map((result) => result.single), [
      null,
      'StoreException: Exception: full',
      null,
    ]);
    expect(await _keysIn(scene, store.states.last), ['5000', '10']);
  },
  'a store that recovers gets the message that it has refused': (scene) async {
    final store = _SmallStore()..capacity = 0;
    final room = scene.client(store: store).join('room');
    _enqueue(room, 'a', 1).stored.ignore();
    await scene.settle();
    store.capacity = 1000;
    await _enqueue(room, 'b', 1).stored;
    expect(await _keysIn(scene, store.states.last), ['a', 'b']);
  },
  'a long head that has no room for its pages still changes': (scene) async {
    final keys = [for (var n = 0; n < 300; n++) '$n'];
    final head = jsonEncode([
      for (final key in keys)
        {'user': null, 'key': key, 'event': 'message', 'json': '{}'},
    ]);
    final store = _SmallStore({'skein:unsent:room': head})
      ..capacity = head.length + 5000;
    await _enqueue(scene.client(store: store).join('room'), 'new', 1).stored;
    expect(await _keysIn(scene, store.states.last), [...keys, 'new']);
    expect(store.states.last.length, 1);
  },
  'a write that hangs is reported, and the message goes out': (scene) async {
    final (store, slow) = (MemoryStore(), Completer<void>());
    final room = await scene.joined(store: store);
    store.beforeWrite = () => slow.future;
    room.send('message', {}).ignore();
    await scene.elapse(10);
    expect(scene.errors.single is TimeoutException, true);
    expect(scene.socket.payloads('message').length, 1);
    slow.complete();
  },
};
