import 'dart:async';

import 'package:skein_client/skein_client.dart';

import 'scene.dart';

typedef _Handler = Future<void> Function(Message message);

/// A screen that stores its cursor, and for which two messages wait.
final class _Game {
  _Game(this._scene);

  final Scene _scene;
  final store = MemoryStore();
  final gate = Completer<void>();
  final handled = <Object?>[];
  late SkeinClient client;
  late final SkeinChannel room;

  /// The stored cursor, and the one of the latest join.
  List<Object?> get cursors => [
    RegExp('s:h:.').stringMatch(store.values['skein:cursor:room'] ?? ''),
    RegExp('s:h:.').stringMatch('${_scene.socket.last('phx_join')}'),
  ];

  Future<void> start() async {
    client = await _scene.open(_scene.client(store: store));
    room = join();
    await _scene.accept();
    [1, 2].forEach(_scene.socket.publish);
  }

  SkeinChannel join() => client.join('room', storeCursor: true, onLoad: () {});

  /// Starts a listener that calls [end], and then waits for the [gate].
  Future<void> endIn(
    void Function(Stream<Message> messages, _Handler handle) listen,
    FutureOr<void> Function() end,
  ) async {
    await start();
    listen(room.messages, (message) async {
      handled.add(message.payload);
      await end();
      await gate.future;
    });
    await _scene.settle();
  }

  Future<void> finish({bool fails = false}) {
    fails ? gate.completeError(Exception('locked')) : gate.complete();
    return _scene.settle();
  }
}

void _callback(Stream<Message> messages, _Handler handle) =>
    messages.listen(handle);

void _loop(Stream<Message> messages, _Handler handle) => () async {
  await for (final message in messages) {
    await handle(message);
  }
}().ignore();

final Tests cursorTests = {
  'by default a screen loads, and leaves a stored cursor alone': (scene) async {
    final game = _Game(scene);
    await game.start();
    game.room.messages.listen(null);
    await scene.settle();
    await game.client.close();
    final before = {...game.store.values};
    var loads = 0;
    final client = await scene.open(scene.client(store: game.store));
    final room = client.join('room', onLoad: () => loads++);
    room.messages.listen(null);
    await scene.accept(cursor: 's:h:2');
    scene.socket.publish(3);
    await scene.settle();
    room.leave();
    await scene.settle();
    expect([loads, ...game.cursors], [1, 's:h:2', null]);
    expect(game.store.values, before);
  },
  'the next screen begins behind the message whose listener has left, unless that fails':
      (scene) async {
        for (final listen in [_callback, _loop]) {
          for (final (fails, cursor) in [(false, 's:h:1'), (true, 's:h:0')]) {
            for (final staysToSend in [false, true]) {
              final game = _Game(scene);
              await game.endIn(listen, () {
                if (staysToSend) game.room.send('message', {}).ignore();
                game
                  ..room.leave()
                  ..join();
              });
              expect(game.cursors, ['s:h:0', null]);
              await game.finish(fails: fails);
              expect([...game.handled, ...game.cursors], [1, cursor, cursor]);
            }
          }
        }
      },
  'a listener can wait for the close, and the next client continues behind it':
      (scene) async {
        for (final listen in [_callback, _loop]) {
          final game = _Game(scene);
          await game.endIn(listen, () => game.client.close());
          game.client = await scene.open(scene.client(store: game.store));
          game.join();
          await scene.settle();
          await game.finish();
          expect([...game.handled, ...game.cursors], [1, 's:h:1', 's:h:1']);
        }
      },
  'a callback that leaves or closes, and cancels or not, has handled its message':
      (scene) async {
        for (final closes in [false, true]) {
          for (final cancels in [false, true]) {
            final game = _Game(scene);
            await game.start();
            late final StreamSubscription<Message> subscription;
            subscription = game.room.messages.listen((message) {
              game.handled.add(message.payload);
              if (cancels) subscription.cancel().ignore();
              closes ? game.client.close().ignore() : game.room.leave();
            });
            await scene.settle();
            expect([...game.handled, game.cursors.first], [1, 's:h:1']);
          }
        }
      },
  'a screen overtakes a slow listener, but its stored cursor does not':
      (scene) async {
        for (final (fails, cursor) in [(false, 's:h:3'), (true, 's:h:0')]) {
          final game = _Game(scene);
          await game.endIn(_callback, () => game.room.leave());
          game.join().messages.listen(null);
          await scene.elapse(10);
          await scene.accept(cursor: 's:h:1');
          scene.socket.publish(2);
          await scene.settle();
          expect(game.cursors, ['s:h:0', 's:h:1']);
          await game.finish(fails: fails);
          scene.socket.publish(3);
          await scene.settle();
          expect(game.cursors.first, cursor);
        }
      },
  'the cursor passes what a listener handles after the server has closed':
      (scene) async {
        for (final listen in [_callback, _loop]) {
          final game = _Game(scene);
          await game.endIn(listen, () => scene.socket.emit('phx_close', {}));
          await game.finish();
          expect([...game.handled, game.cursors.first], [1, 2, 's:h:2']);
        }
      },
  'a message fails with client closed only if the store has it': (scene) async {
    final store = MemoryStore();
    final client = scene.client(store: store);
    final room = client.join('room');
    final kept = outcome(room.send('message', {}));
    await scene.settle();
    store.beforeWrite = () async => throw Exception('full');
    final lost = outcome(room.send('message', {}));
    final closed = outcome(client.close());
    await scene.settle();
    expect([...kept, ...lost], ['client closed', 'channel closed']);
    expect('$closed'.contains('StoreException'), true);
  },
  'the close fails if the store has kept a discarded message': (scene) async {
    for (final isBroken in [false, true]) {
      final store = MemoryStore();
      final client = scene.client(store: store);
      final room = client.join('room');
      await room.enqueue('message', {}).stored;
      if (isBroken) store.beforeWrite = () async => throw Exception('locked');
      room.leaveAndDiscard();
      await scene.settle();
      final closed = outcome(client.close());
      await scene.settle();
      expect('${closed.single}'.contains('StoreException'), isBroken);
    }
  },
};
