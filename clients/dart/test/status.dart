import 'dart:async';

import 'package:skein_client/skein_client.dart';

import 'scene.dart';

final Tests statusTests = {
  'a message waits for each retry time, and its cancellation ends the last one':
      (scene) async {
        final room = await scene.joined();
        room.enqueue('message', {'n': 1}, key: 'first'); // Nobody waits for it.
        for (final attempt in [1, 2, 3]) {
          await scene.elapse(17);
          expect(scene.errors, <Object>[]);
          scene.socket.reply('message', {
            'reason': 'timeout',
            'retry_after_ms': 60000,
          }, status: 'error');
          for (final seconds in [29, 30]) {
            await scene.elapse(seconds);
            scene.socket.emit('tick', null); // The connection is alive.
          }
          expect(scene.socket.payloads('message').length, attempt);
        }
        outcome(room.send('next', {}));
        final report = scene.errors.single as RetryException;
        expect(
          [
            report.topic,
            report.reason,
            report.event,
            report.payload,
            report.key,
          ],
          [
            'room',
            'timeout',
            'message',
            {'n': 1},
            'first',
          ],
        );
        report.cancel();
        await scene.settle();
        expect(
          [scene.socket.payloads('next').length, scene.errors.length],
          [1, 1],
        );
      },
  'planned ends of a connection are no failures of a message': (scene) async {
    final client = await scene.open(scene.client());
    outcome(client.join('room').send('message', {}));
    for (var round = 0; round < 3; round++) {
      await scene.accept();
      scene.socket.end(const ConnectionException('', closeCode: 1012));
      await scene.elapse(1);
      scene.socket.open();
      await scene.accept();
      await scene.open(client..disconnect());
    }
    expect(scene.errors, <Object>[]);
  },
  'a join without a reply is reported': (scene) async {
    (await scene.open(scene.client())).join('room');
    await scene.elapse(10);
    expect(scene.errors.single is TimeoutException, true);
  },
  'a slow load is an error until its repetition has returned': (scene) async {
    final room = (await scene.open(scene.client())).join(
      'room',
      onLoad: () => Future<void>.delayed(const Duration(seconds: 15)),
    );
    final changes = <Object>[];
    room.loadChanges.listen(
      (loaded) => changes.add([loaded, room.loadError is TimeoutException]),
    );
    await scene.accept();
    expect([room.loaded, room.loadError], [false, null]);
    await scene.elapse(27);
    expect(changes, [
      [false, true],
      [true, false],
    ]);
  },
  'a listener that throws leaves the state unloaded until the next load':
      (scene) async {
        final room = await scene.joined(onLoad: () {});
        room.messages.listen((_) => throw const FormatException());
        scene.socket.publish(1);
        await scene.settle();
        expect([room.loaded, room.loadError is FormatException], [false, true]);
        await scene.elapse(1);
        expect([room.loaded, room.loadError], [true, null]);
      },
  'a valid token waits 10 s for a better one, whose request continues':
      (scene) async {
        var token = Completer<String>()..complete('old');
        await scene.open(scene.client(getToken: () => token.future));
        // The second request has 20 s.
        for (final connections in [2, 3]) {
          token = Completer();
          scene.socket.end(const ConnectionException('', closeCode: 1008));
          await scene.elapse(11);
          expect(
            [scene.sockets.length, scene.socket.token],
            [connections, 'old'],
          );
          scene.socket.open();
          await scene.elapse(1);
        }
        token.complete('late');
        scene.socket.end(const ConnectionException('', closeCode: 1011));
        await scene.elapse(1);
        expect(scene.socket.token, 'late');
      },
};
