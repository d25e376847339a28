import 'dart:async';

import 'package:skein_client/skein_client.dart';

import 'scene.dart';

final Tests storeTests = {
  'close keeps unsent messages in the store, and a discard removes them':
      (scene) async {
        final store = MemoryStore();
        final first = scene.client(store: store);
        final result = outcome(
          first.join('room').send('message', {'id': 'unsent'}, key: 'k'),
        );
        await first.close();
        await scene.settle();
        expect(result, ['client closed']);

        final restored = <Object?>[];
        final second = scene.client(store: store);
        final room = second.join(
          'room',
          onRestore: (message) =>
              restored.add([message.event, message.payload, message.key]),
        );
        await scene.settle();
        room.leaveAndDiscard();
        second.join('room', onRestore: restored.add);
        await scene.settle();
        expect(restored, [
          [
            'message',
            {'id': 'unsent'},
            'k',
          ],
        ]);
        expect(store.has('unsent'), false);
      },
  'without storeCursor, each start loads': (scene) async {
    final store = MemoryStore();
    var loads = 0;
    for (final storeCursor in [true, true, false]) {
      final client = await scene.open(scene.client(store: store));
      client
          .join('room', storeCursor: storeCursor, onLoad: () => loads++)
          .messages
          .listen(null);
      await scene.accept();
      await client.close();
    }
    expect(loads, 2);
  },
  'a slow store gets one write at a time, and the last state': (scene) async {
    final store = MemoryStore();
    final room = await scene.joined(store: store);
    final slow = Completer<void>();
    var writes = 0;
    store.beforeWrite = () {
      writes++;
      return slow.future;
    };
    for (var id = 1; id <= 20; id++) {
      room.send('message', {'id': 'm$id.'}).ignore();
      await scene.settle();
    }
    expect(writes, 1);
    slow.complete();
    await scene.settle();
    expect([writes, store.has('m20.')], [2, true]);
  },
  'a store that fails is reported, and the channel continues': (scene) async {
    final room = await scene.joined(
      store: MemoryStore()..beforeWrite = () => throw Exception('full'),
    );
    final result = outcome(room.send('message', {}));
    scene.socket.reply('message', 'stored');
    await scene.settle();
    expect(
      [result, scene.errors.first],
      [
        ['stored'],
        'Exception: full',
      ],
    );
  },
  'a store that does not respond keeps its messages': (scene) async {
    final store = MemoryStore()
      ..values['skein:unsent:room'] = '["unread"]'
      ..readable = Completer<void>().future;
    final room = (await scene.open(
      scene.client(store: store),
    )).join('room', storeCursor: true);
    final result = outcome(room.send('message', {}));
    await scene.elapse(10);
    await scene.accept();
    scene.socket.reply('message', 'sent');
    room.leave();
    await scene.settle();
    expect(result, ['sent']);
    expect(scene.errors.single is TimeoutException, true);
    expect(store.has('unread'), true);
  },
  'a store whose read fails keeps its messages': (scene) async {
    final store = MemoryStore()
      ..values['skein:unsent:room'] = '["unread"]'
      ..readable = (Future<void>.error(Exception('locked'))..ignore());
    final room = await scene.joined(store: store);
    final result = outcome(room.send('message', {}));
    scene.socket.reply('message', 'sent');
    await scene.settle();
    expect(result, ['sent']);
    expect(scene.errors.first, 'Exception: locked');
    expect(store.has('unread'), true);
  },
  'close stops waiting for a write that hangs': (scene) async {
    final slow = Completer<void>();
    final store = MemoryStore()..beforeWrite = () => slow.future;
    final client = await scene.open(scene.client(store: store));
    final closed = outcome(client.close());
    await scene.elapse(10);
    expect(closed.length, 1);
    expect(scene.errors.single is TimeoutException, true);
  },
  'after a disconnect, the last user does not stand in': (scene) async {
    final store = MemoryStore();
    var isOnline = true;
    SkeinClient start() => scene.client(
      store: store,
      getToken: () => isOnline ? jwt({'sub': 'ada'}) : throw Exception('down'),
    );
    final first = await scene.open(start());
    isOnline = false;
    first
      ..disconnect()
      ..connect();
    for (final client in [first, start()]) {
      client.join('room').send('message', {}).ignore();
      await client.close();
    }
    await scene.settle();
    scene.errors.clear();
    isOnline = true;
    await scene.open(start()..join('room'));
    expect(scene.errors, List.filled(2, 'SendException: user changed'));
  },
  'a damaged message does not take the others with it': (scene) async {
    final store = MemoryStore()
      ..values['skein:unsent:room'] =
          '[7, {"key": "a"}, {"key": "b", "event": "message", "json": "{}"}]';
    await scene.joined(store: store);
    expect(
      [scene.socket.payloads('message').length, scene.errors.length],
      [1, 2],
    );
  },
  'a message from before the first token belongs to the last user':
      (scene) async {
        final store = MemoryStore();
        await (await scene.open(
          scene.client(store: store, getToken: () => jwt({'sub': 'ada'})),
        )).close();
        final offline = scene.client(
          store: store,
          getToken: () => throw Exception('offline'),
        )..connect();
        offline.join('room').send('message', {}).ignore();
        await offline.close();
        await scene.open(
          scene.client(store: store, getToken: () => jwt({'sub': 'bob'}))
            ..join('room'),
        );
        expect(scene.errors.last, 'SendException: user changed');
      },
  'the next client waits for the last writes of a closed one': (scene) async {
    final slow = Completer<void>();
    final store = MemoryStore()..beforeWrite = () => slow.future;
    final restored = <String>[];
    for (final key in ['a', 'b', 'c']) {
      final client = scene.client(store: store);
      client.join('room').send('message', {}, key: key).ignore();
      client.close().ignore();
    }
    scene
        .client(store: store)
        .join('room', onRestore: (message) => restored.add(message.key));
    await scene.elapse(1);
    slow.complete();
    await scene.settle();
    expect(restored, ['a', 'b', 'c']);
  },
  'a write that outlives its client delays only its own key': (scene) async {
    final slow = Completer<void>();
    final store = MemoryStore()..beforeWrite = () => slow.future;
    final first = scene.client(store: store);
    final stored = outcome(
      first.join('room').enqueue('message', {}, key: 'late').stored,
    );
    first.close().ignore();
    await scene.elapse(10);
    expect('${stored.single}'.startsWith('StoreException: Timeout'), true);

    store.beforeWrite = () async {};
    final restored = <String>[];
    final second = scene.client(store: store)
      ..join('room', onRestore: (message) => restored.add(message.key));
    final other = outcome(second.join('other').enqueue('message', {}).stored);
    await scene.settle();
    expect(other, [null]);
    slow.complete();
    await scene.settle();
    expect(restored, ['late']);
  },
  'stored waits for the write that has the message, also after close':
      (scene) async {
        final store = MemoryStore();
        final client = scene.client(store: store);
        final room = client.join('room');
        final writes = <Completer<void>>[];
        store.beforeWrite = () => (writes..add(Completer())).last.future;
        final first = outcome(room.enqueue('message', {}).stored);
        await scene.settle();
        final second = outcome(
          room.enqueue('message', {}, key: 'second').stored,
        );
        client.close().ignore();
        await scene.settle();
        expect([first.length, second.length], [0, 0]);
        writes.last.complete();
        await scene.settle();
        expect([...first, second.length], [null, 0]);
        writes.last.complete();
        await scene.settle();
        expect(
          [...second, store.has('second'), scene.errors.length],
          [null, true, 0],
        );
      },
  'stored fails if a read or a write does': (scene) async {
    final error = Exception('broken');
    for (final store in [
      MemoryStore()..beforeWrite = () => throw error,
      MemoryStore()..readable = (Future<void>.error(error)..ignore()),
    ]) {
      final room = scene.client(store: store).join('room');
      for (var i = 0; i < 2; i++) {
        final stored = outcome(room.enqueue('message', {}).stored);
        await scene.settle();
        expect(stored, ['StoreException: Exception: broken']);
      }
    }
  },
  'without a store, stored follows the reply, and close drops the message':
      (scene) async {
        final client = await scene.open(scene.client());
        final room = client.join('room');
        await scene.accept();
        final sent = outcome(room.enqueue('message', {}).stored);
        await scene.settle();
        expect(sent.length, 0);
        scene.socket.reply('message', {});
        final unsent = outcome(room.enqueue('message', {}).stored);
        await client.close();
        await scene.settle();
        expect(
          [...sent, ...unsent, ...scene.errors],
          [null, 'channel closed', 'SendException: channel closed'],
        );
      },
  'a message that no client will send fails with channel closed':
      (scene) async {
        final client = scene.client(store: MemoryStore());
        final [left, room] = [client.join('left'), client.join('room')];
        final dropped = outcome(left.send('message', {}));
        await scene.settle();
        left.leaveAndDiscard();
        await client.close();
        final tooLate = outcome(room.send('message', {}));
        await scene.settle();
        expect([...dropped, ...tooLate], ['channel closed', 'channel closed']);
      },
};
